description: >-
  An isolated leader appends many entries, drops them when it rejoins, and is killed.
  The entries must not come back.
for: 24s
steadyState: {stores: 3, leader: store1}
workload:
  pods: false
  interval: 1s
  audit: true
  load: [{at: 1s, for: 5s, store: store1, writes: 2000, kib: 1}]
faults:
  - {at: 1s, fault: partition, target: store1, for: 9s}
  - {at: 19s, fault: kill, target: store1}
thresholds: {converge: 20s}
