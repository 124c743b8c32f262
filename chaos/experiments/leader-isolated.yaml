description: >-
  The leader is cut off from the other stores while clients still reach it.
  It must stop serving reads: the majority elects a successor and moves on.
for: 12s
steadyState: {stores: 3}
workload: {pods: false}
faults:
  - {at: 4s, fault: partition, target: store:leader, for: 6s}
thresholds: {writeOutage: 15s}
