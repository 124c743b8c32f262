# An evicted pod counts as failed, unless a rule ignores the condition DisruptionTarget.
- create: {kind: Job, metadata: {name: counts}, spec: {backoffLimit: 0, template: {spec: {schedulerName: none}}}}
- {wait: pods, until: "length(@) == `1`"}
- evict: pods
- {wait: job/counts, until: Failed}
- show: job/counts
- create:
    kind: Job
    spec:
      backoffLimit: 0
      podFailurePolicy: {rules: [{action: Ignore, onPodConditions: [{type: DisruptionTarget}]}]}
      template: {spec: {schedulerName: none}}
- {wait: "pods?job-name=x", until: "length(@) == `1`"}
- {patch: "pods?job-name=x", with: {metadata: {labels: {marked: "yes"}}}}
- {patch: "pods?marked", subresource: status, with: {status: {phase: Failed, conditions: [{type: DisruptionTarget, status: "True"}]}}}
- {wait: "pods?job-name=x,!marked", until: "length(@) == `1`"}
- {patch: "pods?job-name=x,!marked", subresource: status, with: {status: {phase: Succeeded}}}
- {wait: job/x, until: Complete}
- show: job/x
--- # Recorded
kubernetes: v1.37.2
digest: ab14683c9253
outcomes:
  1 create Job: '201'
  2 wait pods: reached
  3 evict pods: '201'
  4 wait job/counts: reached
  5 show job/counts:
    conditions:
    - 'Failed=True BackoffLimitExceeded: Job has reached the specified backoff limit'
    - 'FailureTarget=True BackoffLimitExceeded: Job has reached the specified backoff limit'
    failed: 1
    ready: 0
    startTime: TIME
    terminating: 0
    uncountedTerminatedPods: {}
  6 create Job: '201'
  7 wait pods?job-name=x: reached
  8 patch pods?job-name=x: '200'
  9 patch pods?marked: '200'
  10 wait pods?job-name=x,!marked: reached
  11 patch pods?job-name=x,!marked: '200'
  12 wait job/x: reached
  13 show job/x:
    completionTime: TIME
    conditions:
    - 'Complete=True CompletionsReached: Reached expected number of succeeded pods'
    - 'SuccessCriteriaMet=True CompletionsReached: Reached expected number of succeeded pods'
    ready: 0
    startTime: TIME
    succeeded: 1
    terminating: 0
    uncountedTerminatedPods: {}
