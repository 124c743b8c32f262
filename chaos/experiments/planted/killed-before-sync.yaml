description: >-
  All stores are killed while their disks are slow.
  Every acknowledged write must survive.
for: 12s
steadyState: {stores: 3, leader: store1}
workload:
  pods: false
faults:
  - {at: 1s, fault: slow-disk, target: store:all, by: 500ms, for: 6s}
  - {at: 5s, fault: kill-all, target: store:all}
thresholds: {converge: 30s}
