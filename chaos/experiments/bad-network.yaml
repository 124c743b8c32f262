description: >-
  The leader's packets are delayed, then a fifth of those to it are lost.
  Each write and each linearizable read pays a round trip to a follower.
for: 13s
steadyState: {stores: 3}
workload: {pods: false}
faults:
  - {at: 1s, fault: delay, target: store:leader, by: 200ms, for: 5s}
  - {at: 7s, fault: loss, target: store:leader, percent: 20, for: 5s}
