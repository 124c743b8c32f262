description: >-
  A membership change is on store3's disk only when the leader is killed and store3 is cut off.
  The other two go on without it, so no store may have listed it.
for: 24s
steadyState: {stores: 3, leader: store1}
workload:
  pods: false
  interval: 200ms
  absentMember: true
faults:
  - {at: 1s, fault: partition, target: store2, for: 9s}
  - {at: 3s, fault: slow-disk, target: store1, by: 3s, for: 6s}
  - {at: 7s, fault: kill, target: store1}
  - {at: 7s, fault: partition, target: store3, for: 17s}
thresholds: {converge: 20s}
