description: >-
  A fourth member is added but never starts, then a follower is cut off.
  The new member must not count for the quorum.
for: 15s
steadyState: {stores: 3, leader: store1}
workload:
  pods: false
  interval: 200ms
  absentMember: true
faults:
  - {at: 2s, fault: partition, target: store3, for: 12s}
thresholds: {converge: 20s, writeOutage: 8s}
