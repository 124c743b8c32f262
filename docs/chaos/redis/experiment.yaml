description: The primary is cut off from its replicas. Its clients go on writing, and Sentinel promotes a replica.
for: 30s
checks:
  - name: no acknowledged order is lost
    history: {owner: statefulset/redis, model: set, command: [python3, /examples/redis/client.py]}
  - ready: statefulset/redis
    expect: {within: 30s}
faults:
  - {at: 5s, fault: partition, target: {pod: redis-0}, from: {pods: app=redis}, for: 15s}
