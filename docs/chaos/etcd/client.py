"""A register or a set at this pod's etcd member, for `balsa chaos`: client.py register|set [serializable]."""

import json
import sys
from base64 import b64decode, b64encode
from typing import Any
from urllib.request import urlopen

MODEL = sys.argv[1]


def call(method: str, **fields: str | bool) -> Any:
    body = {name: b64encode(value.encode()).decode() if isinstance(value, str) else value for name, value in fields.items()}
    with urlopen(f"http://127.0.0.1:2379/v3/kv/{method}", json.dumps(body).encode(), timeout=1) as response:
        return json.load(response)


def perform(f: str, value: int | None = None) -> Any:
    if f != "read":
        call("put", key=f"set/{value}" if MODEL == "set" else "register/", value=str(value))
        return None
    found = call("range", key=f"{MODEL}/", range_end=f"{MODEL}0", serializable="serializable" in sys.argv)
    values = [int(b64decode(entry["value"])) for entry in found.get("kvs", [])]
    return values if MODEL == "set" else next(iter(values), None)


for line in sys.stdin:
    try:
        answer = {"type": "ok", "value": perform(**json.loads(line))}
    except OSError:
        answer = {"type": "info"}
    print(json.dumps(answer), flush=True)
