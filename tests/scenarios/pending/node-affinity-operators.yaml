# One term of a node affinity has to hold, with all its expressions.
- node: a
  labels: {pool: test, cores: "4", disk: ssd}
- node: b
  labels: {pool: test, cores: "16"}
- sleep: 1
- create:
    kind: Pod
    metadata: {name: greater}
    spec:
      nodeSelector: {pool: test}
      affinity:
        nodeAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            nodeSelectorTerms:
            - {matchExpressions: [{key: cores, operator: Gt, values: ["8"]}]}
      containers: [{}]
- {wait: pod/greater, until: PodScheduled}
- show: pod/greater
  fields: spec.nodeName
- create:
    kind: Pod
    metadata: {name: not-in}
    spec:
      nodeSelector: {pool: test}
      affinity:
        nodeAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            nodeSelectorTerms:
            - {matchExpressions: [{key: disk, operator: NotIn, values: [ssd]}]}
      containers: [{}]
- {wait: pod/not-in, until: PodScheduled}
- show: pod/not-in
  fields: spec.nodeName
- create:
    kind: Pod
    metadata: {name: either}
    spec:
      nodeSelector: {pool: test}
      affinity:
        nodeAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            nodeSelectorTerms:
            - {matchExpressions: [{key: disk, operator: In, values: [tape]}]}
            - {matchExpressions: [{key: cores, operator: Lt, values: ["8"]}]}
      containers: [{}]
- {wait: pod/either, until: PodScheduled}
- show: pod/either
  fields: spec.nodeName
- create:
    kind: Pod
    metadata: {name: both}
    spec:
      nodeSelector: {pool: test}
      affinity:
        nodeAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            nodeSelectorTerms:
            - {matchExpressions: [{key: disk, operator: Exists}, {key: cores, operator: Gt, values: ["8"]}]}
      containers: [{}]
- {wait: pod/both, until: Unschedulable}
- show: pod/both
- create:
    kind: Pod
    metadata: {name: empty}
    spec:
      nodeSelector: {pool: test}
      affinity:
        nodeAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            nodeSelectorTerms:
            - {}
      containers: [{}]
- {wait: pod/empty, until: Unschedulable}
- show: pod/empty
--- # Recorded
kubernetes: v1.37.2
digest: f00689d7da7b
outcomes:
  4 create Pod: '201'
  5 wait pod/greater: reached
  6 show pod/greater: b
  7 create Pod: '201'
  8 wait pod/not-in: reached
  9 show pod/not-in: b
  10 create Pod: '201'
  11 wait pod/either: reached
  12 show pod/either: a
  13 create Pod: '201'
  14 wait pod/both: reached
  15 show pod/both:
    conditions:
    - 'PodScheduled=False Unschedulable: 0/3 nodes are available: 3 node(s) didn''t match Pod''s node affinity/selector. preemption: 0/3 nodes are available: 3 Preemption is not helpful for scheduling.'
    phase: Pending
    qosClass: BestEffort
  16 create Pod: '201'
  17 wait pod/empty: reached
  18 show pod/empty:
    conditions:
    - 'PodScheduled=False Unschedulable: 0/3 nodes are available: 3 node(s) didn''t match Pod''s node affinity/selector. preemption: 0/3 nodes are available: 3 Preemption is not helpful for scheduling.'
    phase: Pending
    qosClass: BestEffort
