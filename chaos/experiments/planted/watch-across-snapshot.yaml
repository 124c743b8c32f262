description: >-
  A follower is cut off until the leader has purged its log, and catches up by a snapshot.
  A watcher that stays at the follower must get every event.
for: 24s
steadyState: {stores: 3, leader: store1}
workload:
  pods: false
  interval: 200ms
  pinned: true
  load: [{at: 3s, for: 5s, store: store1, writes: 40, kib: 512, logOnly: true}]
faults:
  - {at: 1s, fault: partition, target: store3, for: 14s}
thresholds: {converge: 20s}
