# A pod waits for the pod that it wants beside it, unless it is the first of its own group.
- node: a
  labels: {pool: test, zone: a}
- node: b
  labels: {pool: test, zone: b}
- sleep: 1
- create:
    kind: Pod
    metadata: {name: client}
    spec:
      nodeSelector: {pool: test}
      affinity:
        podAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
          - {topologyKey: zone, labelSelector: {matchLabels: {app: db}}}
      containers: [{}]
- {wait: pod/client, until: Unschedulable}
- show: pod/client
- create:
    kind: Pod
    metadata: {name: db, labels: {app: db}}
    spec:
      nodeSelector: {zone: b}
      containers: [{}]
- {wait: pod/db, until: PodScheduled}
- {wait: pod/client, until: PodScheduled}
- show: pod/client
  fields: spec.nodeName
- create:
    kind: Pod
    metadata: {name: first, labels: {app: web}}
    spec:
      nodeSelector: {zone: a}
      affinity:
        podAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
          - {topologyKey: zone, labelSelector: {matchLabels: {app: web}}}
      containers: [{}]
- {wait: pod/first, until: PodScheduled}
- create:
    kind: Pod
    metadata: {name: second, labels: {app: web}}
    spec:
      nodeSelector: {pool: test}
      affinity:
        podAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
          - {topologyKey: zone, labelSelector: {matchLabels: {app: web}}}
      containers: [{}]
- {wait: pod/second, until: PodScheduled}
- show: pod/second
  fields: spec.nodeName
--- # Recorded
kubernetes: v1.37.2
digest: d81913786192
outcomes:
  4 create Pod: '201'
  5 wait pod/client: reached
  6 show pod/client:
    conditions:
    - 'PodScheduled=False Unschedulable: 0/3 nodes are available: 1 node(s) didn''t match Pod''s node affinity/selector, 2 node(s) didn''t match pod affinity rules. preemption: 0/3 nodes are available: 3 Preemption is not helpful for scheduling.'
    phase: Pending
    qosClass: BestEffort
  7 create Pod: '201'
  8 wait pod/db: reached
  9 wait pod/client: reached
  10 show pod/client: b
  11 create Pod: '201'
  12 wait pod/first: reached
  13 create Pod: '201'
  14 wait pod/second: reached
  15 show pod/second: a
