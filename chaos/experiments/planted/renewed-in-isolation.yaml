description: >-
  A client keeps renewing its lease at an isolated leader.
  The renewals must fail, because the majority lets the lease expire.
for: 20s
steadyState: {stores: 3, leader: store1}
workload:
  pods: false
  interval: 200ms
  pinned: true
faults:
  - {at: 2s, fault: partition, target: store1, for: 18s}
thresholds: {converge: 20s}
