description: >-
  The Raft log outgrows its limit and is purged, then a store is killed.
  Its state on disk must cover the purged entries.
for: 14s
steadyState: {stores: 3, leader: store1}
workload:
  pods: false
  interval: 200ms
  audit: true
  load: [{for: 5s, store: store1, writes: 40, kib: 512, logOnly: true}]
faults:
  - {at: 10s, fault: kill, target: store3}
thresholds: {converge: 20s}
