"""Transactions on lists in PostgreSQL for `balsa chaos`. Usage: transactions.py HOST LEVEL"""

import json
import sys
from typing import Any

import psycopg2  # type: ignore[import-untyped]

APPEND = "INSERT INTO lists VALUES (%s, %s) ON CONFLICT (key) DO UPDATE SET items = lists.items || excluded.items"


def connect() -> Any:
    connection = psycopg2.connect(host=sys.argv[1], user="postgres", connect_timeout=2, tcp_user_timeout=2000)
    connection.set_session(isolation_level=sys.argv[2])
    with connection:
        connection.cursor().execute("CREATE TABLE IF NOT EXISTS lists (key int PRIMARY KEY, items int[])")
    return connection


def perform(cursor: Any, name: str, key: int, element: Any) -> list[Any]:
    if name == "append":
        cursor.execute(APPEND, [key, [element]])
        return [name, key, element]
    cursor.execute("SELECT items FROM lists WHERE key = %s", [key])
    row = cursor.fetchone()
    return [name, key, row[0] if row else []]


database = None
for line in sys.stdin:
    answer: dict[str, Any]
    try:
        database = database or connect()
        with database:
            answer = {"type": "ok", "value": [perform(database.cursor(), *step) for step in json.loads(line)["value"]]}
    except psycopg2.extensions.TransactionRollbackError as error:
        answer = {"type": "fail", "error": error.diag.message_primary}
    except psycopg2.Error as error:
        answer = {"type": "info" if database else "fail", "error": str(error)}
        database = None
    print(json.dumps(answer), flush=True)
