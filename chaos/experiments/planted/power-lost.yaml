description: >-
  All stores lose power at once.
  Every acknowledged write must survive.
for: 10s
steadyState: {stores: 3}
workload:
  pods: false
faults:
  - {at: 4s, fault: power-loss, target: store:all}
thresholds: {converge: 30s}
