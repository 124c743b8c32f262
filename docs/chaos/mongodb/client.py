"""A set in MongoDB for `balsa chaos`. The argument is the write concern (1, majority), or `setup`."""

import json
import os
import sys
import time
from typing import Any

from pymongo import MongoClient, errors  # type: ignore[import-not-found]

HOSTS = [f"mongodb-{index}.mongodb.{os.environ['NAMESPACE']}.svc.cluster.local" for index in range(3)]


def connect(concern: str) -> Any:
    timeouts = {"connectTimeoutMS": 2000, "socketTimeoutMS": 2000, "serverSelectionTimeoutMS": 2000}
    return MongoClient(HOSTS, replicaSet="shop", w=concern, retryWrites=False, retryReads=False, **timeouts)


while sys.argv[1] == "setup":
    try:
        with MongoClient(HOSTS[0], directConnection=True) as first:
            if "setName" not in first.admin.command("hello"):
                members = [{"_id": index, "host": host} for index, host in enumerate(HOSTS)]
                first.admin.command("replSetInitiate", {"_id": "shop", "members": members})
        # This write waits for all members.
        with connect("3") as client:
            client.shop.setups.insert_one({})
        sys.exit()
    except errors.PyMongoError as error:
        print(error, file=sys.stderr)
        time.sleep(1)

orders = connect(sys.argv[1]).shop.orders
for line in sys.stdin:
    request = json.loads(line)
    answer: dict[str, Any] = {"type": "ok"}
    try:
        if request["f"] == "read":
            answer["value"] = orders.distinct("_id")
        else:
            orders.insert_one({"_id": request["value"]})
    except errors.ServerSelectionTimeoutError:
        answer = {"type": "fail", "error": "no primary"}
    except errors.PyMongoError as error:
        answer = {"type": "info", "error": str(error)}
    print(json.dumps(answer), flush=True)
