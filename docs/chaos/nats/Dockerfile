# docker build -t chaos-nats:1 docs/chaos/nats
FROM nats:2.12.1-alpine
RUN apk add --no-cache python3
COPY client.py /examples/nats/
