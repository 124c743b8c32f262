description: >-
  All node agents are killed twice.
  They adopt their running containers: no restart, no lost log line, nothing left behind.
for: 10s
faults:
  - {at: 1s, fault: kill-all, target: node:all}
  - {at: 6s, fault: kill-all, target: node:all}
