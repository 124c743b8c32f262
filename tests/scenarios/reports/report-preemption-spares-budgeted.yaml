# Preemption takes a victim of higher priority when the pods of lower priority are covered by a used-up disruption budget.
# Report: https://github.com/kubernetes/kubernetes/issues/129136
- {node: "{{namespace}}-a", labels: {pool: full}}
- {node: "{{namespace}}-b", labels: {pool: full}}
- create: {kind: PriorityClass, metadata: {name: "{{namespace}}-mid"}, value: 100}
- create: {kind: PriorityClass, metadata: {name: "{{namespace}}-high"}, value: 1000}
- create: {kind: PriorityClass, metadata: {name: "{{namespace}}-top"}, value: 10000}
- sleep: 2
- create:
    kind: Pod
    metadata: {name: low, labels: {guarded: "yes"}}
    spec: {nodeName: "{{namespace}}-a", containers: [{resources: {requests: {cpu: "2"}}}]}
- create:
    kind: Pod
    metadata: {name: high}
    spec: {nodeName: "{{namespace}}-a", priorityClassName: "{{namespace}}-high", containers: [{resources: {requests: {cpu: "2"}}}]}
- create:
    kind: Pod
    metadata: {name: mid, labels: {guarded: "yes"}}
    spec: {nodeName: "{{namespace}}-b", priorityClassName: "{{namespace}}-mid", containers: [{resources: {requests: {cpu: "4"}}}]}
- create: {kind: PodDisruptionBudget, spec: {minAvailable: 2, selector: {matchLabels: {guarded: "yes"}}}}
- {wait: poddisruptionbudget/x, until: "status.expectedPods == `2`"}
- sleep: 3
- create:
    kind: Pod
    metadata: {name: top}
    spec: {nodeSelector: {pool: full}, priorityClassName: "{{namespace}}-top", containers: [{resources: {requests: {cpu: "2"}}}]}
- {wait: pods, until: "length([?metadata.deletionTimestamp]) > `0`"}
- show: pods
  fields: "[].{name: metadata.name, deleted: metadata.deletionTimestamp != `null`, nominated: status.nominatedNodeName, why: status.conditions[?type == 'DisruptionTarget'].reason}"
--- # Recorded
kubernetes: v1.37.2
digest: 8980030cfbaa
outcomes:
  3 create PriorityClass: '201'
  4 create PriorityClass: '201'
  5 create PriorityClass: '201'
  7 create Pod: '201'
  8 create Pod: '201'
  9 create Pod: '201'
  10 create PodDisruptionBudget: '201'
  11 wait poddisruptionbudget/x: reached
  13 create Pod: '201'
  14 wait pods: reached
  15 show pods:
  - deleted: false
    name: low
    nominated: null
    why: null
  - deleted: false
    name: mid
    nominated: null
    why: null
  - deleted: false
    name: top
    nominated: report-preemption-spares-budgeted-a
    why: []
  - deleted: true
    name: high
    nominated: null
    why:
    - PreemptionByScheduler
