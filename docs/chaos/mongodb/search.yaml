description: A client of MongoDB that waits only for the primary. Run it with --search.
checks:
  - name: no acknowledged order is lost
    history: {pod: client, model: set, command: [python3, /examples/mongodb/client.py, "1"], every: 200ms}
