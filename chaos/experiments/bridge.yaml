description: >-
  The leader and one follower cannot talk, but both reach the third store.
  Pre-vote keeps that follower from starting an election that would interrupt the others.
for: 10s
steadyState: {stores: 3}
workload: {pods: false}
faults:
  - {at: 1s, fault: partition, target: store:leader, from: store:follower, for: 7s}
thresholds: {writeOutage: 5s}
