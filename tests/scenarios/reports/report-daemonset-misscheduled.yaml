# A NoSchedule taint that is added later leaves a DaemonSet's pod in place, but has it counted as misscheduled.
# Report: https://github.com/gardener/gardener/issues/13365
- {node: "{{namespace}}-a", labels: {pool: daemon}}
- create: {kind: DaemonSet, spec: {template: {spec: {nodeSelector: {pool: daemon}}}}}
- {wait: pods, until: PodScheduled}
- {wait: daemonset/x, until: "status.currentNumberScheduled == `1`"}
- {patch: "node/{{namespace}}-a", type: merge, with: {spec: {taints: [{key: colour, value: idle, effect: NoSchedule}]}}}
# Kubernetes counts again only when the set changes.
- {patch: daemonset/x, with: {metadata: {annotations: {look: "1"}}}}
- {wait: daemonset/x, until: "status.numberMisscheduled == `1`"}
- show: daemonset/x
- {show: pods, fields: "[].{node: spec.nodeName, deleted: metadata.deletionTimestamp != `null`}"}
- {patch: "node/{{namespace}}-a", type: merge, with: {spec: {taints: null}}}
# Kubernetes counts again only when the set changes.
- {patch: daemonset/x, with: {metadata: {annotations: {look: "0"}}}}
- {wait: daemonset/x, until: "status.numberMisscheduled == `0`"}
- show: daemonset/x
--- # Recorded
kubernetes: v1.37.2
digest: 43cc6006ecb4
outcomes:
  2 create DaemonSet: '201'
  3 wait pods: reached
  4 wait daemonset/x: reached
  5 patch node/{{namespace}}-a: '200'
  6 patch daemonset/x: '200'
  7 wait daemonset/x: reached
  8 show daemonset/x:
    currentNumberScheduled: 0
    desiredNumberScheduled: 0
    numberMisscheduled: 1
    numberReady: 0
    observedGeneration: 1
  9 show pods:
  - deleted: false
    node: report-daemonset-misscheduled-a
  10 patch node/{{namespace}}-a: '200'
  11 patch daemonset/x: '200'
  12 wait daemonset/x: reached
  13 show daemonset/x:
    currentNumberScheduled: 1
    desiredNumberScheduled: 1
    numberMisscheduled: 0
    numberReady: 0
    numberUnavailable: 1
    observedGeneration: 1
    updatedNumberScheduled: 1
