description: PostgreSQL loses power while a client inserts.
for: 8s
checks:
  - name: no acknowledged order is lost
    history: {pod: client, model: set, command: [python3, /examples/postgres/client.py, postgres]}
faults:
  # The new table is put on the disk first, so that only orders are at stake.
  - {at: 0s, fault: exec, target: statefulset/postgres, command: [sync, -f, /data]}
  - {at: 5s, fault: power-loss, target: statefulset/postgres, afterRecovery: true}
