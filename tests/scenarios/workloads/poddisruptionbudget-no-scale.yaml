# A budget with maxUnavailable cannot count the pods of a Job, but one with a number as minAvailable can.
- create: {kind: Job, spec: {template: {metadata: {labels: {app: x}}, spec: {schedulerName: none}}}}
- {wait: pods, until: "length(@) == `1`"}
- patch: pods
  subresource: status
  with: {status: {phase: Running, conditions: [{type: Ready, status: "True", lastTransitionTime: "2020-01-01T00:00:00Z"}]}}
- {wait: job/x, until: "status.ready == `1`"}
- create: {kind: PodDisruptionBudget, spec: {maxUnavailable: 1, selector: {matchLabels: {app: x}}}}
- {wait: poddisruptionbudget/x, until: SyncFailed}
- {show: poddisruptionbudget/x, fields: "status.[disruptionsAllowed, conditions[].[type, status, reason, message]]"}
- {events: poddisruptionbudget/x, reasons: [CalculateExpectedPodCountFailed]}
- {patch: poddisruptionbudget/x, type: merge, with: {spec: {maxUnavailable: null, minAvailable: 0}}}
- {wait: poddisruptionbudget/x, until: SufficientPods}
- show: poddisruptionbudget/x
--- # Recorded
kubernetes: v1.37.2
digest: 3e569000313a
outcomes:
  1 create Job: '201'
  2 wait pods: reached
  3 patch pods: '200'
  4 wait job/x: reached
  5 create PodDisruptionBudget: '201'
  6 wait poddisruptionbudget/x: reached
  7 show poddisruptionbudget/x:
  - 0
  - - - DisruptionAllowed
      - 'False'
      - SyncFailed
      - jobs.batch does not implement the scale subresource
  8 events poddisruptionbudget/x:
  - 'Warning CalculateExpectedPodCountFailed: Failed to calculate the number of expected pods: jobs.batch does not implement the scale subresource'
  9 patch poddisruptionbudget/x: '200'
  10 wait poddisruptionbudget/x: reached
  11 show poddisruptionbudget/x:
    conditions:
    - DisruptionAllowed=True SufficientPods
    currentHealthy: 1
    desiredHealthy: 0
    disruptionsAllowed: 1
    expectedPods: 1
    observedGeneration: 2
