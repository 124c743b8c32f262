"""A replicated store with switchable defects. Usage: defects.py DEFECT...

It serves one database per argument in Redis' protocol, from port 7000 up. The pod store-0 is the primary, and syncs each write to
its log. The others pass every request on to it, and keep a copy. Without a defect that is linearizable and durable.
"""

import asyncio
import os
import random
import socket
import sys
import time

IS_PRIMARY = socket.gethostname() == "store-0"
PRIMARY = "store-0.store"
TIMEOUT = 1.0
STARTED = time.monotonic()
WRITES = ("HSET", "HDEL", "DEL")

Reply = str | int | list[str] | None


def encode(reply: Reply) -> bytes:
    if isinstance(reply, list):
        return b"*%d\r\n" % len(reply) + b"".join(map(encode, reply))
    if isinstance(reply, str):
        return f"${len(reply)}\r\n{reply}\r\n".encode()
    return b"$-1\r\n" if reply is None else b":%d\r\n" % reply


async def decode(reader: asyncio.StreamReader) -> Reply:
    line = (await reader.readuntil(b"\r\n")).decode().strip()
    if line[0] == "*":
        return [str(await decode(reader)) for _ in range(int(line[1:]))]
    if line[0] == "-":
        raise Refused(line[1:])
    if line[0] == ":":
        return int(line[1:])
    return None if line == "$-1" else (await reader.readexactly(int(line[1:]) + 2))[:-2].decode()


class Refused(Exception):
    pass


class Store:
    def __init__(self, port: int, defect: str) -> None:
        self.port = port
        self.defect = defect
        self.hashes: dict[str, dict[str, str]] = {}
        self.was_cut_off = False
        path = f"/data/{port}"
        self.has_restarted = os.path.exists(path)
        self.log = open(path, "a+")
        os.fsync(self.log.fileno())
        self.log.seek(0)
        records = [line.split() for line in self.log if line.endswith("\n")]
        if defect == "drops-oldest":
            records = records[5:]
        if defect == "drops-newest":
            records = records[:-5]
        if defect == "replays-backwards":
            records.reverse()
        if defect == "forgets-deletions":
            records = [record for record in records if record[0] != "HDEL"]
        for record in records:
            self.apply(record)

    def apply(self, words: list[str]) -> Reply:
        command, name, *arguments = words
        fields = self.hashes.setdefault(name, {})
        if command == "HKEYS":
            return list(fields)
        if command == "HGET":
            return fields.get(arguments[0])
        if command == "HSET":
            fields[arguments[0]] = arguments[1]
        elif command == "HDEL":
            fields.pop(arguments[0], None)
        else:
            fields.clear()
        return 1

    def as_primary(self, words: list[str]) -> Reply:
        if words[0] not in WRITES:
            return self.apply(words)
        if self.has_restarted and self.defect == "read-only-later" and time.monotonic() > STARTED + 12:
            raise Refused("READONLY the disk is full")
        if self.has_restarted and self.defect == "refuses-most" and random.random() < 0.9:
            raise Refused("BUSY try again")
        self.log.write(" ".join(words) + "\n")
        if self.defect != "buffers":
            self.log.flush()
        if self.defect not in ("buffers", "no-sync"):
            os.fsync(self.log.fileno())
        if not self.has_restarted and self.defect == "logs-refused-writes" and random.random() < 0.3:
            raise Refused("OOM there is no room")
        return self.apply(words)

    async def forward(self, words: list[str]) -> Reply:
        reader, writer = await asyncio.open_connection(PRIMARY, self.port, family=socket.AF_INET)
        try:
            writer.write(encode(words))
            return await decode(reader)
        finally:
            writer.close()

    async def as_follower(self, words: list[str]) -> Reply:
        is_write = words[0] in WRITES
        if self.was_cut_off and self.defect == "never-reconnects":
            raise Refused("MASTERDOWN it has given up")
        try:
            reply = await asyncio.wait_for(self.forward(words), TIMEOUT)
        except (OSError, EOFError):
            self.was_cut_off = True
            if self.defect == ("writes-alone" if is_write else "reads-alone"):
                return self.apply(words)
            if self.defect == "denies-unknown-writes":
                raise Refused("MASTERDOWN it was not written") from None
            raise Refused("ERR the primary did not answer") from None
        if is_write:
            self.apply(words)
        return reply

    async def answer(self, words: list[str]) -> bytes:
        try:
            if words[0] == "PING":
                return encode("PONG")
            return encode(self.as_primary(words) if IS_PRIMARY else await self.as_follower(words))
        except Refused as refusal:
            return f"-{refusal}\r\n".encode()

    async def serve(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        try:
            while isinstance(words := await decode(reader), list):
                writer.write(await self.answer(words))
        except (OSError, EOFError):
            writer.close()


async def main() -> None:
    for port, defect in enumerate(sys.argv[1:], 7000):
        await asyncio.start_server(Store(port, defect).serve, "0.0.0.0", port, backlog=500)
    await asyncio.Event().wait()


asyncio.run(main())
