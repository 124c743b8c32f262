description: >-
  The Docker Engine restarts in the middle of a rollout.
  Calls to it end with an unknown result. Without live restore every container stops, so promise 4 is left out.
for: 10s
faults:
  - {at: 1s, fault: engine-restart}
promises: [1, 2, 3, 5, 6, 10]
