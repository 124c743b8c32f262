"""A set in a JetStream stream for `balsa chaos`: the value 7 is a message with the subject orders.7. Usage: client.py [setup]"""

import json
import socket
import sys
import time
import uuid
from typing import Any


def call(subject: str, body: Any) -> Any:
    inbox = f"_INBOX.{uuid.uuid4().hex}"
    payload = json.dumps(body)
    lines = ['CONNECT {"verbose": false}', f"SUB {inbox} 1", f"PUB {subject} {inbox} {len(payload)}", payload, ""]
    with socket.create_connection(("nats", 4222), timeout=2) as connection, connection.makefile("rb") as stream:
        connection.sendall("\r\n".join(lines).encode())
        for header in stream:
            if header.startswith(b"MSG "):
                reply = json.loads(stream.readline())
                if "error" in reply:
                    raise OSError(reply["error"]["description"])
                return reply
    raise OSError("the connection was closed")


def read() -> list[int]:
    info = call("$JS.API.STREAM.INFO.orders", {"subjects_filter": "orders.*"})
    # Without a leader, a replica answers from its own copy.
    if not info["cluster"].get("leader"):
        raise OSError("the stream has no leader")
    return [int(subject.removeprefix("orders.")) for subject in info["state"].get("subjects", {})]


while sys.argv[1:] == ["setup"]:
    try:
        call("$JS.API.STREAM.CREATE.orders", {"name": "orders", "subjects": ["orders.*"], "storage": "file", "num_replicas": 3})
        sys.exit()
    except OSError as error:
        print(error, file=sys.stderr)
        time.sleep(1)

for line in sys.stdin:
    request = json.loads(line)
    answer: dict[str, Any] = {"type": "ok"}
    try:
        if request["f"] == "read":
            answer["value"] = read()
        else:
            call(f"orders.{request['value']}", request["value"])
    except ConnectionRefusedError as error:
        answer = {"type": "fail", "error": str(error)}
    except (OSError, ValueError) as error:
        answer = {"type": "info", "error": str(error)}
    print(json.dumps(answer), flush=True)
