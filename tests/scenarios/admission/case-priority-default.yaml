# A pod without a class gets the default PriorityClass, and a second default is refused.
- alone: a default class applies to every new pod
- create:
    kind: PriorityClass
    metadata: {name: "{{namespace}}-one"}
    value: 100
    globalDefault: true
- sleep: 1
- create:
    kind: PriorityClass
    metadata: {name: "{{namespace}}-two"}
    value: 10
    globalDefault: true
- create:
    kind: Pod
    metadata: {name: p}
    spec:
      schedulingGates: [{name: example.com/hold}]
      containers: [{}]
- show: pod/p
  fields: "spec.[priorityClassName, priority, preemptionPolicy]"
--- # Recorded
kubernetes: v1.37.2
digest: 354dcc270c09
outcomes:
  2 create PriorityClass: '201'
  4 create PriorityClass: '403 priorityclasses.scheduling.k8s.io "case-priority-default-two" is forbidden: PriorityClass case-priority-default-one is already marked as default. Only one default can exist'
  5 create Pod: '201'
  6 show pod/p:
  - case-priority-default-one
  - 100
  - PreemptLowerPriority
