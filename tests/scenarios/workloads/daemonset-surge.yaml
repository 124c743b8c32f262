# With maxSurge a DaemonSet keeps the old pod until the new one is ready.
- create: {kind: DaemonSet, spec: {updateStrategy: {rollingUpdate: {maxSurge: 1, maxUnavailable: 0}}, template: {spec: {schedulerName: none}}}}
- {wait: pods, until: "length(@) == `1`"}
- patch: pods
  subresource: status
  with: &ready {status: {phase: Running, conditions: [{type: Ready, status: "True", lastTransitionTime: "2020-01-01T00:00:00Z"}]}}
- {wait: daemonset/x, until: "status.numberAvailable == `1`"}
# The status counts the older pod, and creation times have whole seconds.
- sleep: 2
- {patch: daemonset/x, with: {spec: {template: {metadata: {labels: {v: "2"}}}}}}
- {wait: pods, until: "length(@) == `2`"}
- show: daemonset/x
- {patch: "pods?v=2", subresource: status, with: *ready}
- {wait: pods, until: "length(@) == `1`"}
- show: daemonset/x
--- # Recorded
kubernetes: v1.37.2
digest: 2e52ba623693
outcomes:
  1 create DaemonSet: '201'
  2 wait pods: reached
  3 patch pods: '200'
  4 wait daemonset/x: reached
  6 patch daemonset/x: '200'
  7 wait pods: reached
  8 show daemonset/x:
    currentNumberScheduled: 1
    desiredNumberScheduled: 1
    numberAvailable: 1
    numberMisscheduled: 0
    numberReady: 1
    observedGeneration: 2
  9 patch pods?v=2: '200'
  10 wait pods: reached
  11 show daemonset/x:
    currentNumberScheduled: 1
    desiredNumberScheduled: 1
    numberAvailable: 1
    numberMisscheduled: 0
    numberReady: 1
    observedGeneration: 2
    updatedNumberScheduled: 1
