# The image of the examples in this folder: docker build -t chaos-examples:1 docs/chaos
FROM debian:trixie-slim
RUN apt-get update && apt-get install -y --no-install-recommends etcd-server python3 redis-server && rm -rf /var/lib/apt/lists
COPY . /examples
