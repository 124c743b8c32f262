description: The same with serializable reads, which a member answers without asking the leader.
for: 30s
checks:
  - name: reads are linearizable
    history: {owner: statefulset/etcd, model: register, command: [python3, /examples/etcd/client.py, register, serializable]}
faults:
  - {at: 5s, fault: partition, target: {pod: etcd-0}, from: {pods: app=etcd}, for: 15s}
