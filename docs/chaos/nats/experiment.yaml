description: All three servers lose power while a client publishes. By default JetStream syncs every two minutes.
for: 8s
checks:
  - name: no acknowledged order is lost
    history: {pod: client, model: set, command: [python3, /examples/nats/client.py]}
faults:
  # The new stream is put on the disk first, so that only orders are at stake.
  - {at: 0s, fault: exec, target: statefulset/nats, command: [sync, -f, /data]}
  - {at: 5s, fault: power-loss, target: statefulset/nats, afterRecovery: true}
