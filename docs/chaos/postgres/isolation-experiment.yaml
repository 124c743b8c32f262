description: PostgreSQL's repeatable read is snapshot isolation, also across a crash. With `serializable` in its place, this fails.
for: 20s
checks:
  - name: transactions keep their isolation level
    history:
      pod: client
      model: list-append
      isolation: snapshot-isolation
      command: [python3, /examples/postgres/transactions.py, postgres, REPEATABLE READ]
      clients: 6
      every: 20ms
faults:
  - {at: 15s, fault: kill, target: statefulset/postgres}
