# A tainted zone counts as empty unless taints are honoured, and an unselected one only if affinity is ignored.
- node: a
  labels: {pool: test, zone: a}
- node: b
  labels: {pool: test, zone: b}
  taints: [{key: closed, effect: NoSchedule}]
- sleep: 1
- create:
    kind: Pod
    metadata: {name: first, labels: {app: web}}
    spec:
      nodeSelector: {zone: a}
      containers: [{}]
- {wait: pod/first, until: PodScheduled}
- create:
    kind: Pod
    metadata: {name: ignoring, labels: {app: web}}
    spec:
      nodeSelector: {pool: test}
      topologySpreadConstraints:
      - {maxSkew: 1, topologyKey: zone, whenUnsatisfiable: DoNotSchedule, labelSelector: {matchLabels: {app: web}}}
      containers: [{}]
- {wait: pod/ignoring, until: Unschedulable}
- show: pod/ignoring
- create:
    kind: Pod
    metadata: {name: honouring, labels: {app: web}}
    spec:
      nodeSelector: {pool: test}
      topologySpreadConstraints:
      - {maxSkew: 1, topologyKey: zone, whenUnsatisfiable: DoNotSchedule, labelSelector: {matchLabels: {app: web}}, nodeTaintsPolicy: Honor}
      containers: [{}]
- {wait: pod/honouring, until: PodScheduled}
- show: pod/honouring
  fields: spec.nodeName
- create:
    kind: Pod
    metadata: {name: selecting, labels: {app: web}}
    spec:
      nodeSelector: {zone: a}
      topologySpreadConstraints:
      - {maxSkew: 1, topologyKey: zone, whenUnsatisfiable: DoNotSchedule, labelSelector: {matchLabels: {app: web}}}
      containers: [{}]
- {wait: pod/selecting, until: PodScheduled}
- show: pod/selecting
  fields: spec.nodeName
- create:
    kind: Pod
    metadata: {name: unselecting, labels: {app: web}}
    spec:
      nodeSelector: {zone: a}
      topologySpreadConstraints:
      - {maxSkew: 1, topologyKey: zone, whenUnsatisfiable: DoNotSchedule, labelSelector: {matchLabels: {app: web}}, nodeAffinityPolicy: Ignore}
      containers: [{}]
- {wait: pod/unselecting, until: Unschedulable}
- show: pod/unselecting
--- # Recorded
kubernetes: v1.37.2
digest: 2996760664ec
outcomes:
  4 create Pod: '201'
  5 wait pod/first: reached
  6 create Pod: '201'
  7 wait pod/ignoring: reached
  8 show pod/ignoring:
    conditions:
    - 'PodScheduled=False Unschedulable: 0/3 nodes are available: 1 node(s) didn''t match Pod''s node affinity/selector, 1 node(s) didn''t match pod topology spread constraints, 1 node(s) had untolerated taint(s). preemption: 0/3 nodes are available: 1 No preemption victims found for incoming pod, 2 Preemption is not helpful for scheduling.'
    phase: Pending
    qosClass: BestEffort
  9 create Pod: '201'
  10 wait pod/honouring: reached
  11 show pod/honouring: a
  12 create Pod: '201'
  13 wait pod/selecting: reached
  14 show pod/selecting: a
  15 create Pod: '201'
  16 wait pod/unselecting: reached
  17 show pod/unselecting:
    conditions:
    - 'PodScheduled=False Unschedulable: 0/3 nodes are available: 1 node(s) didn''t match Pod''s node affinity/selector, 1 node(s) didn''t match pod topology spread constraints, 1 node(s) had untolerated taint(s). preemption: 0/3 nodes are available: 1 No preemption victims found for incoming pod, 2 Preemption is not helpful for scheduling.'
    phase: Pending
    qosClass: BestEffort
