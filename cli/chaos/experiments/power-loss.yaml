description: >-
  All stores lose power at once, 50 times; needs `up --chaos-disks`, and is not part of `all`.
  What they have not synced is gone each time, and every acknowledged write must survive.
for: 360s
steadyState: {stores: 3}
workload: {pods: false}
# In bursts of five: the engine doubles its delay before each restart, until a container has run for 10 s.
faults:
  - {at: 2s, fault: power-loss, target: store:all, every: 36s, times: 10}
  - {at: 7s, fault: power-loss, target: store:all, every: 36s, times: 10}
  - {at: 12s, fault: power-loss, target: store:all, every: 36s, times: 10}
  - {at: 17s, fault: power-loss, target: store:all, every: 36s, times: 10}
  - {at: 22s, fault: power-loss, target: store:all, every: 36s, times: 10}
