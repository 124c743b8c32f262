"""A set in PostgreSQL for `balsa chaos`. Usage: client.py HOST [setup]"""

import json
import sys
import time
from typing import Any

import psycopg2  # type: ignore[import-untyped]

READ_ONLY = "25006"


def connect() -> Any:
    connection = psycopg2.connect(host=sys.argv[1], user="postgres", connect_timeout=2, tcp_user_timeout=2000)
    connection.autocommit = True
    return connection.cursor()


while sys.argv[2:] == ["setup"]:
    try:
        connect().execute("CREATE TABLE IF NOT EXISTS orders (id bigint)")
        sys.exit()
    except psycopg2.Error as error:
        print(error, file=sys.stderr)
        time.sleep(1)

cursor = None
for line in sys.stdin:
    request = json.loads(line)
    answer: dict[str, Any] = {"type": "ok"}
    try:
        cursor = cursor or connect()
        if request["f"] == "read":
            cursor.execute("SELECT id FROM orders")
            answer["value"] = [row[0] for row in cursor]
        else:
            cursor.execute("INSERT INTO orders VALUES (%s)", [request["value"]])
    except psycopg2.Error as error:
        had_no_effect = cursor is None or error.pgcode == READ_ONLY
        answer = {"type": "fail" if had_no_effect else "info", "error": str(error)}
        cursor = None
    print(json.dumps(answer), flush=True)
