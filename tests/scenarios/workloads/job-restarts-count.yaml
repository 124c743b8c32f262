# Under OnFailure the restarts of a running pod count towards the backoffLimit.
- create: {kind: Job, spec: {backoffLimit: 2, template: {spec: {schedulerName: none, restartPolicy: OnFailure}}}}
- {wait: pods, until: "length(@) == `1`"}
- patch: pods
  subresource: status
  with: {status: {phase: Running, containerStatuses: [{name: c, image: "balsa/busybox:1", imageID: "", ready: false, restartCount: 2}]}}
- {wait: job/x, until: Failed}
- show: job/x
- show: pods
- events: job/x
--- # Recorded
kubernetes: v1.37.2
digest: 44d6ac6f1522
outcomes:
  1 create Job: '201'
  2 wait pods: reached
  3 patch pods: '200'
  4 wait job/x: reached
  5 show job/x:
    conditions:
    - 'Failed=True BackoffLimitExceeded: Job has reached the specified backoff limit'
    - 'FailureTarget=True BackoffLimitExceeded: Job has reached the specified backoff limit'
    failed: 1
    ready: 0
    startTime: TIME
    terminating: 0
    uncountedTerminatedPods: {}
  6 show pods: []
  7 events job/x:
  - 'Normal SuccessfulCreate: Created pod: x-XXXXX'
  - 'Normal SuccessfulDelete: Deleted pod: x-XXXXX'
  - 'Warning BackoffLimitExceeded: Job has reached the specified backoff limit'
