# A pod may state its priority as a number only if that is the number its class gives.
# Report: https://github.com/kubernetes/kubernetes/issues/102724
- create: {kind: PriorityClass, metadata: {name: "{{namespace}}"}, value: 70}
- sleep: 2
- {create: {kind: Pod, spec: {priority: 1, containers: [{}]}}, dryRun: true}
- {create: {kind: Pod, spec: {priority: 0, containers: [{}]}}, dryRun: true}
- {create: {kind: Pod, spec: {priority: 0, priorityClassName: "{{namespace}}", containers: [{}]}}, dryRun: true}
- create: {kind: Pod, spec: {schedulerName: none, priority: 70, priorityClassName: "{{namespace}}", containers: [{}]}}
- {show: pod/p, fields: "spec.{priority: priority, policy: preemptionPolicy}"}
--- # Recorded
kubernetes: v1.37.2
digest: e988ba4e2261
outcomes:
  1 create PriorityClass: '201'
  3 create Pod: '403 pods "p" is forbidden: the integer value of priority (1) must not be provided in pod spec; priority admission controller computed 0 from the given PriorityClass name'
  4 create Pod: '201'
  5 create Pod: '403 pods "p" is forbidden: the integer value of priority (0) must not be provided in pod spec; priority admission controller computed 70 from the given PriorityClass name'
  6 create Pod: '201'
  7 show pod/p:
    policy: PreemptLowerPriority
    priority: 70
