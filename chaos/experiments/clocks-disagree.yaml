description: >-
  A standby's clock is ten minutes ahead, a node's ten minutes behind.
  Leases expire by each observer's monotonic clock, so no leader is replaced and no node is lost.
for: 14s
faults:
  - {at: 1s, fault: clock-skew, target: controllers:follower, by: 10m, for: 12s}
  - {at: 1s, fault: clock-skew, target: node:random, by: -10m, for: 12s}
