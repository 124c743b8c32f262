description: >-
  The store's leader is killed every 5 s.
  Each new leader has every acknowledged write, because a candidate needs the vote of a member that stored it.
for: 20s
steadyState: {stores: 3}
workload: {pods: false}
faults:
  - {at: 1s, fault: hunt-leader, target: store:leader, every: 5s, for: 16s}
