# A Job that shrinks keeps the pod that has been ready longest, whatever its deletion cost, and completes when that succeeds.
- create: {kind: Job, spec: {parallelism: 2, template: {spec: {schedulerName: none}}}}
- {wait: pods, until: "length(@) == `2`"}
- {patch: pods, with: {metadata: {labels: {marked: "yes"}, annotations: {controller.kubernetes.io/pod-deletion-cost: "-1"}}}}
- patch: "pods?marked"
  subresource: status
  with: {status: {phase: Running, conditions: [{type: Ready, status: "True", lastTransitionTime: "2020-01-01T00:00:00Z"}]}}
- patch: "pods?!marked"
  subresource: status
  with: {status: {phase: Running, conditions: [{type: Ready, status: "True", lastTransitionTime: "2020-01-02T00:00:00Z"}]}}
- {wait: job/x, until: "status.ready == `2`"}
- {patch: job/x, with: {spec: {parallelism: 1}}}
- {wait: pods, until: "length(@) == `1`"}
- {show: pods, fields: "[].[metadata.labels.marked]"}
- {patch: pods, subresource: status, with: {status: {phase: Succeeded}}}
- {wait: job/x, until: Complete}
- show: job/x
--- # Recorded
kubernetes: v1.37.2
digest: b72ca6063bb2
outcomes:
  1 create Job: '201'
  2 wait pods: reached
  3 patch pods: '200'
  4 patch pods?marked: '200'
  5 patch pods?!marked: '200'
  6 wait job/x: reached
  7 patch job/x: '200'
  8 wait pods: reached
  9 show pods:
  - - 'yes'
  10 patch pods: '200'
  11 wait job/x: reached
  12 show job/x:
    completionTime: TIME
    conditions:
    - 'Complete=True CompletionsReached: Reached expected number of succeeded pods'
    - 'SuccessCriteriaMet=True CompletionsReached: Reached expected number of succeeded pods'
    ready: 0
    startTime: TIME
    succeeded: 1
    terminating: 0
    uncountedTerminatedPods: {}
