description: >-
  Large writes make the stores flush their state, then all are killed but the leader.
  They must replay exactly the entries after the flush.
for: 12s
steadyState: {stores: 3, leader: store1}
workload:
  pods: false
  interval: 200ms
  audit: true
  load: [{for: 3s, store: store1, writes: 12, kib: 512}]
faults:
  - {at: 6s, fault: kill, target: store:followers}
thresholds: {converge: 20s}
