description: >-
  The leader can send but not receive.
  Its heartbeats must not keep the followers from electing a leader that can commit.
for: 12s
steadyState: {stores: 3}
workload: {pods: false}
faults:
  - {at: 1s, fault: partition-one-way, target: store:leader, for: 8s}
thresholds: {writeOutage: 15s}
