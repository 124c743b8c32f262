description: >-
  A lease has been renewed for longer than its TTL when the leader is cut off.
  The next leader must give it the full TTL again.
for: 18s
steadyState: {stores: 3, leader: store1}
workload:
  pods: false
  interval: 200ms
  pinned: true
faults:
  - {at: 10s, fault: partition, target: store1, for: 8s}
thresholds: {converge: 20s}
