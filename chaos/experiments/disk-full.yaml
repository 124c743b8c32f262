description: >-
  The leader's disk is full.
  It exits rather than acknowledge what it cannot store, and catches up when there is room again.
for: 8s
steadyState: {stores: 3}
workload: {pods: false}
faults:
  - {at: 1s, fault: disk-full, target: store:leader, for: 4s}
thresholds: {writeOutage: 15s}
