# A term looks at its own namespace, unless it lists others or selects them by label.
- node: a
  labels: {pool: test, zone: a}
- sleep: 1
- create:
    kind: Pod
    metadata: {name: db, labels: {app: db}}
    spec:
      nodeSelector: {pool: test}
      containers: [{}]
- {wait: pod/db, until: PodScheduled}
- create:
    kind: Pod
    metadata: {name: listed}
    spec:
      nodeSelector: {pool: test}
      affinity:
        podAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
          - {topologyKey: zone, labelSelector: {matchLabels: {app: db}}, namespaces: [default]}
      containers: [{}]
- {wait: pod/listed, until: Unschedulable}
- show: pod/listed
- create:
    kind: Pod
    metadata: {name: all}
    spec:
      nodeSelector: {pool: test}
      affinity:
        podAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
          - {topologyKey: zone, labelSelector: {matchLabels: {app: db}}, namespaceSelector: {}}
      containers: [{}]
- {wait: pod/all, until: PodScheduled}
- show: pod/all
  fields: spec.nodeName
- create:
    kind: Pod
    metadata: {name: selected}
    spec:
      nodeSelector: {pool: test}
      affinity:
        podAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
          - {topologyKey: zone, labelSelector: {matchLabels: {app: db}}, namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: "{{namespace}}"}}}
      containers: [{}]
- {wait: pod/selected, until: PodScheduled}
- show: pod/selected
  fields: spec.nodeName
- create:
    kind: Pod
    metadata: {name: unselected}
    spec:
      nodeSelector: {pool: test}
      affinity:
        podAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
          - {topologyKey: zone, labelSelector: {matchLabels: {app: db}}, namespaceSelector: {matchLabels: {team: absent}}}
      containers: [{}]
- {wait: pod/unselected, until: Unschedulable}
- show: pod/unselected
--- # Recorded
kubernetes: v1.37.2
digest: f1871787ff2c
outcomes:
  3 create Pod: '201'
  4 wait pod/db: reached
  5 create Pod: '201'
  6 wait pod/listed: reached
  7 show pod/listed:
    conditions:
    - 'PodScheduled=False Unschedulable: 0/2 nodes are available: 1 node(s) didn''t match Pod''s node affinity/selector, 1 node(s) didn''t match pod affinity rules. preemption: 0/2 nodes are available: 2 Preemption is not helpful for scheduling.'
    phase: Pending
    qosClass: BestEffort
  8 create Pod: '201'
  9 wait pod/all: reached
  10 show pod/all: a
  11 create Pod: '201'
  12 wait pod/selected: reached
  13 show pod/selected: a
  14 create Pod: '201'
  15 wait pod/unselected: reached
  16 show pod/unselected:
    conditions:
    - 'PodScheduled=False Unschedulable: 0/2 nodes are available: 1 node(s) didn''t match Pod''s node affinity/selector, 1 node(s) didn''t match pod affinity rules. preemption: 0/2 nodes are available: 2 Preemption is not helpful for scheduling.'
    phase: Pending
    qosClass: BestEffort
