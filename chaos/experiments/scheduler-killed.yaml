description: >-
  The leading scheduler is killed while pods wait for room.
  Its successor has none of its reservations and must not overcommit a node.
for: 8s
faults:
  - {at: 1s, fault: kill, target: scheduler:leader}
