description: >-
  One follower's disk takes a second per sync.
  A commit waits for the fastest majority, so only the clients of that follower notice.
for: 8s
steadyState: {stores: 3}
workload: {pods: false}
faults:
  - {at: 1s, fault: slow-disk, target: store:follower, by: 1s, for: 6s}
thresholds: {writeOutage: 5s}
