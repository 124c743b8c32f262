# docker build -t chaos-postgres:1 docs/chaos/postgres
FROM debian:trixie-slim
RUN apt-get update && apt-get install -y --no-install-recommends patroni postgresql-17 python3-psycopg2 && rm -rf /var/lib/apt/lists
ENV PATH=/usr/lib/postgresql/17/bin:$PATH
COPY client.py transactions.py /examples/postgres/
