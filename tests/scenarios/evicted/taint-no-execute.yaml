# A NoExecute taint deletes the pod that does not tolerate it, and a NoSchedule taint deletes none.
- node: "{{namespace}}-a"
- create: {kind: Pod, spec: {nodeName: "{{namespace}}-a"}}
- create:
    kind: Pod
    metadata: {name: tolerant}
    spec: {nodeName: "{{namespace}}-a", tolerations: [{key: drain, operator: Exists}]}
- {patch: "node/{{namespace}}-a", with: {spec: {taints: [{key: drain, effect: NoSchedule}]}}}
- {show: pods, fields: "[].[metadata.name, metadata.deletionTimestamp]"}
- {patch: "node/{{namespace}}-a", with: {spec: {taints: [{key: drain, effect: NoExecute}]}}}
- {wait: pod/p, until: metadata.deletionTimestamp}
- {show: pods, fields: "[].[metadata.name, metadata.deletionTimestamp]"}
- {show: pod/p, fields: "status.conditions[?type == 'DisruptionTarget']"}
- {events: pod/p, reasons: [TaintManagerEviction]}
--- # Recorded
kubernetes: v1.37.2
digest: aa2896ecc2c8
outcomes:
  2 create Pod: '201'
  3 create Pod: '201'
  4 patch node/{{namespace}}-a: '200'
  5 show pods:
  - - p
    - null
  - - tolerant
    - null
  6 patch node/{{namespace}}-a: '200'
  7 wait pod/p: reached
  8 show pods:
  - - p
    - TIME
  - - tolerant
    - null
  9 show pod/p:
  - lastProbeTime: null
    lastTransitionTime: TIME
    message: 'Taint manager: deleting due to NoExecute taint'
    observedGeneration: 1
    reason: DeletionByTaintManager
    status: 'True'
    type: DisruptionTarget
  10 events pod/p:
  - 'Normal TaintManagerEviction: Marking for deletion Pod taint-no-execute/p'
