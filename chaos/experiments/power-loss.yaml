description: >-
  All stores lose power at once, 50 times; needs `up --chaos-disks`, and is not part of `all`.
  What they have not synced is gone each time, and every acknowledged write must survive.
for: 850s
steadyState: {stores: 3}
workload: {pods: false}
faults:
  - {at: 2s, fault: power-loss, target: store:all, every: 17s, times: 50}
