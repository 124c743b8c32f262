"""Sums the squares below a limit by their root's remainder, with a shuffle. Also prints the pods that did the work."""

import json
import operator
import socket
import sys

from pyspark import SparkContext

with SparkContext() as context:
    numbers = context.range(int(sys.argv[1]), numSlices=4)
    sums = numbers.map(lambda number: (number % 3, number * number)).reduceByKey(operator.add).collect()
    hosts = numbers.mapPartitions(lambda _: [socket.gethostname()]).collect()
print("RESULT", json.dumps({"sums": [total for _, total in sorted(sums)], "hosts": hosts}))
