description: >-
  Every process is killed at the same moment.
  All state is in the stores' logs, and the pods keep running meanwhile.
for: 8s
faults:
  - {at: 2s, fault: kill-all}
