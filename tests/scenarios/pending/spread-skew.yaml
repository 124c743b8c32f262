# A pod goes to the zone that keeps the skew, and terminating pods do not count.
- node: a
  labels: {pool: test, zone: a}
- node: b
  labels: {pool: test, zone: b}
  allocatable: {cpu: 4, memory: 8Gi, pods: 1}
- node: c
  labels: {pool: test}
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
    metadata: {name: second, labels: {app: web}}
    spec:
      nodeSelector: {pool: test}
      topologySpreadConstraints:
      - {maxSkew: 1, topologyKey: zone, whenUnsatisfiable: DoNotSchedule, labelSelector: {matchLabels: {app: web}}}
      containers: [{}]
- {wait: pod/second, until: PodScheduled}
- show: pod/second
  fields: spec.nodeName
- create:
    kind: Pod
    metadata: {name: third, labels: {app: web}}
    spec:
      nodeSelector: {pool: test}
      topologySpreadConstraints:
      - {maxSkew: 1, topologyKey: zone, whenUnsatisfiable: DoNotSchedule, labelSelector: {matchLabels: {app: web}}}
      containers: [{}]
- {wait: pod/third, until: PodScheduled}
- show: pod/third
  fields: spec.nodeName
- create:
    kind: Pod
    metadata: {name: fourth, labels: {app: web}}
    spec:
      nodeSelector: {pool: test}
      topologySpreadConstraints:
      - {maxSkew: 1, topologyKey: zone, whenUnsatisfiable: DoNotSchedule, labelSelector: {matchLabels: {app: web}}}
      containers: [{}]
- {wait: pod/fourth, until: Unschedulable}
- show: pod/fourth
- delete: pod/first
- sleep: 1
- create:
    kind: Pod
    metadata: {name: fifth, labels: {app: web}}
    spec:
      nodeSelector: {pool: test}
      topologySpreadConstraints:
      - {maxSkew: 1, topologyKey: zone, whenUnsatisfiable: DoNotSchedule, labelSelector: {matchLabels: {app: web}}}
      containers: [{}]
- {wait: pods, until: "length([?spec.nodeName == 'a']) == `3`"}
--- # Recorded
kubernetes: v1.37.2
digest: 7881e6d1a529
outcomes:
  5 create Pod: '201'
  6 wait pod/first: reached
  7 create Pod: '201'
  8 wait pod/second: reached
  9 show pod/second: b
  10 create Pod: '201'
  11 wait pod/third: reached
  12 show pod/third: a
  13 create Pod: '201'
  14 wait pod/fourth: reached
  15 show pod/fourth:
    conditions:
    - 'PodScheduled=False Unschedulable: 0/4 nodes are available: 1 Too many pods, 1 node(s) didn''t match Pod''s node affinity/selector, 1 node(s) didn''t match pod topology spread constraints, 1 node(s) didn''t match pod topology spread constraints (missing required label). preemption: 0/4 nodes are available: 2 No preemption victims found for incoming pod, 2 Preemption is not helpful for scheduling.'
    phase: Pending
    qosClass: BestEffort
  16 delete pod/first: '200'
  18 create Pod: '201'
  19 wait pods: reached
