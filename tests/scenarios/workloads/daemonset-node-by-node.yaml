# A DaemonSet updates the next node only when the new pod of the last one is ready.
- {node: "{{namespace}}-a", labels: {daemon: here}}
- {node: "{{namespace}}-b", labels: {daemon: here}}
- create: {kind: DaemonSet, spec: {template: {spec: {schedulerName: none, nodeSelector: {daemon: here}}}}}
- {wait: pods, until: "length(@) == `2`"}
- {patch: pods, with: {metadata: {labels: {marked: "yes"}}}}
- patch: "pods?marked"
  subresource: status
  with: &ready {status: {phase: Running, conditions: [{type: Ready, status: "True", lastTransitionTime: "2020-01-01T00:00:00Z"}]}}
- {patch: "pods?!marked", subresource: status, with: *ready}
- {wait: daemonset/x, until: "status.numberAvailable == `2`"}
- {patch: daemonset/x, with: {spec: {template: {metadata: {labels: {v: "2"}}}}}}
- {wait: "pods?v=2", until: "length(@) == `1`"}
- show: daemonset/x
- {patch: "pods?v=2", subresource: status, with: *ready}
- {wait: "pods?v=2", until: "length(@) == `2`"}
- show: daemonset/x
--- # Recorded
kubernetes: v1.37.2
digest: 9ba0823285a6
outcomes:
  3 create DaemonSet: '201'
  4 wait pods: reached
  5 patch pods: '200'
  6 patch pods?marked: '200'
  7 patch pods?!marked: '200'
  8 wait daemonset/x: reached
  9 patch daemonset/x: '200'
  10 wait pods?v=2: reached
  11 show daemonset/x:
    currentNumberScheduled: 2
    desiredNumberScheduled: 2
    numberAvailable: 1
    numberMisscheduled: 0
    numberReady: 1
    numberUnavailable: 1
    observedGeneration: 2
    updatedNumberScheduled: 1
  12 patch pods?v=2: '200'
  13 wait pods?v=2: reached
  14 show daemonset/x:
    currentNumberScheduled: 2
    desiredNumberScheduled: 2
    numberAvailable: 1
    numberMisscheduled: 0
    numberReady: 1
    numberUnavailable: 1
    observedGeneration: 2
    updatedNumberScheduled: 2
