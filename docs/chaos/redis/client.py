"""A set in Redis for `balsa chaos`. Each operation goes to the primary that this pod's Sentinel names."""

import json
import socket
import sys
from typing import Any, BinaryIO


class RefusedError(Exception):
    """Redis has answered with an error, so the command had no effect."""


def reply(stream: BinaryIO) -> Any:
    kind, rest = stream.read(1), stream.readline().decode().strip()
    if kind == b"*":
        return [reply(stream) for _ in range(int(rest))]
    if kind == b"$":
        return stream.readline().decode().strip()
    if kind == b"-":
        raise RefusedError(rest)
    if not kind:
        raise ConnectionError("the connection was closed")
    return rest


def call(host: str, port: int, command: str) -> Any:
    with socket.create_connection((host, port), timeout=0.5) as connection:
        connection.sendall(f"{command}\r\n".encode())
        return reply(connection.makefile("rb"))


for line in sys.stdin:
    request = json.loads(line)
    command = "SMEMBERS orders" if request["f"] == "read" else f"SADD orders {request['value']}"
    try:
        host, port = call("127.0.0.1", 26379, "SENTINEL get-master-addr-by-name shop")
        answer = {"type": "ok", "value": call(host, int(port), command)}
    except (RefusedError, ConnectionRefusedError):
        answer = {"type": "fail"}
    except OSError:
        answer = {"type": "info"}
    print(json.dumps(answer), flush=True)
