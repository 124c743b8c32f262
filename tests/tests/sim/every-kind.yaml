# For faults.rs.
for: 50s
faults:
  - {at: 0s, fault: kill, target: {owner: deployment/web, pick: 1}}
  - {at: 0s, fault: delete, target: 'pod:db-1'}
  - {at: 1s, fault: drain, target: 'node:all', for: 3s}
  - {at: 1s, fault: clock-skew, target: 'controllers:leader', by: -5s, for: 3s}
  - {at: 1s, fault: pause, target: 'scheduler:follower', for: 2ms}
  - {at: 5s, fault: slow-disk, target: 'store:all', by: 20ms, for: 3s}
  - {at: 9s, fault: disk-full, target: 'store:follower', for: 3s}
  - {at: 14s, fault: delay, target: 'store:leader', for: 2s}
  - {at: 17s, fault: loss, target: 'store:leader', percent: 50, for: 2s}
  - {at: 20s, fault: partition-one-way, target: 'store:leader', for: 3s}
  - {at: 25s, fault: partition, target: 'store:leader', from: 'store:follower', for: 3s}
  - {at: 25s, fault: node-lost, target: 'zone:b', for: 12s}
  - {at: 25s, fault: silence, target: node1}
  - {at: 30s, fault: hunt-leader, every: 4s, times: 2}
  - {at: 40s, fault: kill-all, target: 'apiserver:all', for: 2s}
  - {at: 45s, fault: power-loss, target: all}
