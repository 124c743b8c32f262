# A time to live of zero leaves a running Job alone, and deletes it in the foreground when it has failed.
- create:
    kind: Job
    spec:
      ttlSecondsAfterFinished: 0
      backoffLimit: 0
      template: {metadata: {finalizers: [example.com/hold]}, spec: {schedulerName: none}}
- {wait: job/x, until: "status.active == `1`"}
- {show: job/x, fields: metadata.deletionTimestamp}
- {patch: pods, subresource: status, with: {status: {phase: Failed}}}
- {wait: pods, until: "[?metadata.deletionTimestamp]"}
- {show: job/x, fields: "[metadata.finalizers, status.failed, status.conditions[].type]"}
--- # Recorded
kubernetes: v1.37.2
digest: 0f3cfd45818e
outcomes:
  1 create Job: '201'
  2 wait job/x: reached
  3 show job/x: null
  4 patch pods: '200'
  5 wait pods: reached
  6 show job/x:
  - - foregroundDeletion
  - 1
  - - FailureTarget
    - Failed
