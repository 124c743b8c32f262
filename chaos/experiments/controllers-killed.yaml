description: >-
  The leading controllers are killed in the middle of a rollout and a Job.
  The successor continues from what is stored: no pod is counted twice.
for: 8s
faults:
  - {at: 1s, fault: kill, target: controllers:leader}
