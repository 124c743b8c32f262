# A daemon pod comes to a cordoned node, stays under a NoSchedule taint, and is deleted when the node loses its label.
- {node: "{{namespace}}-a", labels: {daemon: here}}
- {patch: "node/{{namespace}}-a", with: {spec: {unschedulable: true}}}
- create: {kind: DaemonSet, spec: {template: {spec: {nodeSelector: {daemon: here}}}}}
- {wait: pods, until: PodScheduled}
- {patch: "node/{{namespace}}-a", with: {spec: {unschedulable: false, taints: [{key: dedicated, effect: NoSchedule}]}}}
# Kubernetes does not count again for this change of a node alone.
- sleep: 3
- {patch: daemonset/x, with: {metadata: {labels: {look: again}}}}
- {wait: daemonset/x, until: "status.numberMisscheduled == `1`"}
- show: daemonset/x
- {show: pods, fields: "[].[metadata.deletionTimestamp]"}
- {patch: "node/{{namespace}}-a", with: {metadata: {labels: {daemon: null}}}}
- {wait: pods, until: "[?metadata.deletionTimestamp]"}
--- # Recorded
kubernetes: v1.37.2
digest: e971df578523
outcomes:
  2 patch node/{{namespace}}-a: '200'
  3 create DaemonSet: '201'
  4 wait pods: reached
  5 patch node/{{namespace}}-a: '200'
  7 patch daemonset/x: '200'
  8 wait daemonset/x: reached
  9 show daemonset/x:
    currentNumberScheduled: 0
    desiredNumberScheduled: 0
    numberMisscheduled: 1
    numberReady: 0
    observedGeneration: 1
  10 show pods:
  - - null
  11 patch node/{{namespace}}-a: '200'
  12 wait pods: reached
