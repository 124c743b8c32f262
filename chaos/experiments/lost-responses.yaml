description: >-
  The leader is killed while slow disks keep writes in flight.
  A follower that forwarded a write cannot know whether it was committed, and must not retry it.
for: 13s
steadyState: {stores: 3}
workload: {pods: false}
faults:
  - {at: 1s, fault: slow-disk, target: store:all, by: 100ms, for: 11s}
  - {at: 3s, fault: hunt-leader, every: 4s, for: 9s}
