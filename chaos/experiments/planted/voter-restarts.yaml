description: >-
  store2 asks store3 for its vote, and store3 exits on a full disk. After its restart store1 asks it in the same term.
  It must not elect both.
for: 28s
steadyState: {stores: 3, leader: store1}
workload:
  pods: false
  interval: 200ms
  audit: true
faults:
  - {at: 0s, fault: partition, target: store3, from: store1, for: 17s}
  - {at: 3s, fault: disk-full, target: store3, for: 12s}
  - {at: 4s, fault: partition, target: store1, from: store2, for: 24s}
  - {at: 10s, fault: partition, target: store2, from: store3, for: 18s}
  - {at: 14s, fault: kill, target: store1}
thresholds: {converge: 30s}
