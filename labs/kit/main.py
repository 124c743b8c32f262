"""Connects the functions in lab.py to the grader. You need not read or change this file."""

import json
import sys


class Record(dict):
    """A dict that also allows record.field."""

    __setattr__ = dict.__setitem__

    def __getattr__(self, name):
        try:
            return self[name]
        except KeyError:
            raise AttributeError(f"no field {name!r}; the fields are: {', '.join(self)}") from None


def main():
    grader, sys.stdout = sys.stdout, sys.stderr  # Keeps print() out of the answers.
    import lab

    decode = json.JSONDecoder(object_hook=Record).decode
    for line in sys.stdin:
        request = decode(line)
        answer = getattr(lab, request["call"])(request["input"])
        grader.write(json.dumps({"id": request["id"], "answer": answer}) + "\n")
        grader.flush()


main()
