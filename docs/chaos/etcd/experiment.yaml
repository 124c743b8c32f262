description: One member is cut off from the others, and its client goes on reading and writing.
for: 30s
checks:
  - name: no acknowledged order is lost
    history: {owner: statefulset/etcd, model: set, command: [python3, /examples/etcd/client.py, set]}
  - name: reads are linearizable
    history: {owner: statefulset/etcd, model: register, command: [python3, /examples/etcd/client.py, register]}
  - ready: statefulset/etcd
    expect: {within: 30s}
faults:
  - {at: 5s, fault: partition, target: {pod: etcd-0}, from: {pods: app=etcd}, for: 15s}
