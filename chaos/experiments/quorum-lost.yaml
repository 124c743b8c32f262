description: >-
  All followers stop.
  Without a quorum the store acknowledges nothing. A write that timed out may still be applied later.
for: 9s
steadyState: {stores: 3}
workload: {pods: false}
faults:
  - {at: 1s, fault: pause, target: store:followers, for: 5s}
