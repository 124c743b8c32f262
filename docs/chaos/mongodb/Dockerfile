# docker build -t chaos-mongodb:1 docs/chaos/mongodb
FROM mongo:8
RUN apt-get update && apt-get install -y --no-install-recommends python3-pymongo && rm -rf /var/lib/apt/lists
COPY client.py /examples/mongodb/
