# With podReplacementPolicy: Failed a deleted pod is counted and replaced only when it has ended.
- create:
    kind: Job
    spec:
      podReplacementPolicy: Failed
      template: {spec: {containers: [{run: "trap '' TERM; sleep 3600"}]}}
- {wait: job/x, until: "status.ready == `1`"}
- {delete: pods, with: {gracePeriodSeconds: 30}}
- {wait: job/x, until: "status.terminating == `1`"}
- show: job/x
- {wait: job/x, until: "status.[failed, ready] == `[1, 1]`", seconds: 150}
- show: job/x
--- # Recorded
kubernetes: v1.37.2
digest: 650788de78e4
outcomes:
  1 create Job: '201'
  2 wait job/x: reached
  3 delete pods: '200'
  4 wait job/x: reached
  5 show job/x:
    ready: 0
    startTime: TIME
    terminating: 1
    uncountedTerminatedPods: {}
  6 wait job/x: reached
  7 show job/x:
    active: 1
    failed: 1
    ready: 1
    startTime: TIME
    terminating: 0
    uncountedTerminatedPods: {}
