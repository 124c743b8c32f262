# A pod's priority and preemption policy come from its class, and must not contradict it.
- create:
    kind: PriorityClass
    metadata: {name: "{{namespace}}-patient"}
    value: 7
    preemptionPolicy: Never
- sleep: 1
- create:
    kind: Pod
    metadata: {name: p}
    spec:
      schedulingGates: [{name: example.com/hold}]
      priorityClassName: "{{namespace}}-patient"
      containers: [{}]
- show: pod/p
  fields: "spec.[priority, preemptionPolicy]"
- create:
    kind: Pod
    metadata: {name: absent}
    spec:
      priorityClassName: absent
      containers: [{}]
  dryRun: true
- create:
    kind: Pod
    metadata: {name: number}
    spec:
      priority: 7
      containers: [{}]
  dryRun: true
- create:
    kind: Pod
    metadata: {name: same}
    spec:
      priority: 7
      priorityClassName: "{{namespace}}-patient"
      containers: [{}]
  dryRun: true
- create:
    kind: Pod
    metadata: {name: policy}
    spec:
      preemptionPolicy: Never
      containers: [{}]
  dryRun: true
- create:
    kind: Pod
    metadata: {name: critical}
    spec:
      schedulingGates: [{name: example.com/hold}]
      priorityClassName: system-node-critical
      containers: [{}]
- show: pod/critical
  fields: spec.priority
--- # Recorded
kubernetes: v1.37.2
digest: 23d13f8cad7f
outcomes:
  1 create PriorityClass: '201'
  3 create Pod: '201'
  4 show pod/p:
  - 7
  - Never
  5 create Pod: '403 pods "absent" is forbidden: no PriorityClass with name absent was found'
  6 create Pod: '403 pods "number" is forbidden: the integer value of priority (7) must not be provided in pod spec; priority admission controller computed 0 from the given PriorityClass name'
  7 create Pod: '201'
  8 create Pod: '403 pods "policy" is forbidden: the string value of PreemptionPolicy (Never) must not be provided in pod spec; priority admission controller computed PreemptLowerPriority from the given PriorityClass name'
  9 create Pod: '201'
  10 show pod/critical: 2000001000
