description: >-
  The store is compacted while keys are rarely written.
  The newest version of each key must stay.
for: 20s
steadyState: {stores: 3, leader: store1}
workload:
  pods: false
  interval: 1s
  compactEvery: 1s
faults: []
thresholds: {converge: 20s}
