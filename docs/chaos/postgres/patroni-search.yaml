description: A client of Patroni with asynchronous replication. Run it with --search.
checks:
  - name: no acknowledged order is lost
    history: {pod: client, model: set, command: [python3, /examples/postgres/client.py, primary], every: 200ms}
