# A Job with more failed indexes than maxFailedIndexes fails at once, and counts the pod that it deletes.
- create:
    kind: Job
    spec: {completionMode: Indexed, completions: 2, parallelism: 2, backoffLimitPerIndex: 0, maxFailedIndexes: 0, template: {spec: {schedulerName: none}}}
- {wait: pods, until: "length(@) == `2`"}
- {patch: "pods?batch.kubernetes.io/job-completion-index=0", subresource: status, with: {status: {phase: Failed}}}
- {wait: job/x, until: Failed}
- {show: job/x, fields: "status.{failed: failed, conditions: conditions}"}
- events: job/x
--- # Recorded
kubernetes: v1.37.2
digest: afa9d8921d6a
outcomes:
  1 create Job: '201'
  2 wait pods: reached
  3 patch pods?batch.kubernetes.io/job-completion-index=0: '200'
  4 wait job/x: reached
  5 show job/x:
    conditions:
    - lastProbeTime: TIME
      lastTransitionTime: TIME
      message: Job has exceeded the specified maximal number of failed indexes
      reason: MaxFailedIndexesExceeded
      status: 'True'
      type: FailureTarget
    - lastProbeTime: TIME
      lastTransitionTime: TIME
      message: Job has exceeded the specified maximal number of failed indexes
      reason: MaxFailedIndexesExceeded
      status: 'True'
      type: Failed
    failed: 2
  6 events job/x:
  - 'Normal SuccessfulCreate: Created pod: x-0-XXXXX'
  - 'Normal SuccessfulCreate: Created pod: x-1-XXXXX'
  - 'Normal SuccessfulDelete: Deleted pod: x-1-XXXXX'
  - 'Warning MaxFailedIndexesExceeded: Job has exceeded the specified maximal number of failed indexes'
