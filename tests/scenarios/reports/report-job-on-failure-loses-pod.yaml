# Under OnFailure a container's restarts count against the Job's backoffLimit, and the pod is deleted when it is reached.
# Report: https://github.com/kubernetes/kubernetes/issues/74848
- create:
    kind: Job
    spec:
      backoffLimit: 1
      template: {spec: {restartPolicy: OnFailure, containers: [{run: "echo broken; exit 1"}]}}
- {wait: job/x, until: Failed, seconds: 180}
- {wait: pods, until: "length(@) == `0`"}
- {show: job/x, fields: "status.{active: active, failed: failed, conditions: conditions[].[type, status, reason, message]}"}
- {events: job/x, reasons: [SuccessfulDelete, BackoffLimitExceeded]}
--- # Recorded
kubernetes: v1.37.2
digest: fda51ecf2c70
outcomes:
  1 create Job: '201'
  2 wait job/x: reached
  3 wait pods: reached
  4 show job/x:
    active: null
    conditions:
    - - FailureTarget
      - 'True'
      - BackoffLimitExceeded
      - Job has reached the specified backoff limit
    - - Failed
      - 'True'
      - BackoffLimitExceeded
      - Job has reached the specified backoff limit
    failed: 1
  5 events job/x:
  - 'Normal SuccessfulDelete: Deleted pod: x-XXXXX'
  - 'Warning BackoffLimitExceeded: Job has reached the specified backoff limit'
