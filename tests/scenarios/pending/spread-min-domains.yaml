# With too few zones a pod waits for another, unless its label keys set it apart from those that are there.
- node: a
  labels: {pool: test, zone: a}
- sleep: 1
- create:
    kind: Pod
    metadata: {name: first, labels: {app: web, version: "1"}}
    spec:
      nodeSelector: {pool: test}
      topologySpreadConstraints:
      - {maxSkew: 1, topologyKey: zone, whenUnsatisfiable: DoNotSchedule, labelSelector: {matchLabels: {app: web}}, minDomains: 2}
      containers: [{}]
- {wait: pod/first, until: PodScheduled}
- show: pod/first
  fields: spec.nodeName
- create:
    kind: Pod
    metadata: {name: second, labels: {app: web, version: "1"}}
    spec:
      nodeSelector: {pool: test}
      topologySpreadConstraints:
      - {maxSkew: 1, topologyKey: zone, whenUnsatisfiable: DoNotSchedule, labelSelector: {matchLabels: {app: web}}, minDomains: 2}
      containers: [{}]
- {wait: pod/second, until: Unschedulable}
- show: pod/second
- create:
    kind: Pod
    metadata: {name: newer, labels: {app: web, version: "2"}}
    spec:
      nodeSelector: {pool: test}
      topologySpreadConstraints:
      - {maxSkew: 1, topologyKey: zone, whenUnsatisfiable: DoNotSchedule, labelSelector: {matchLabels: {app: web}}, minDomains: 2, matchLabelKeys: [version]}
      containers: [{}]
- {wait: pod/newer, until: PodScheduled}
- show: pod/newer
  fields: spec.nodeName
- node: b
  labels: {pool: test, zone: b}
- {wait: pod/second, until: PodScheduled}
- show: pod/second
  fields: spec.nodeName
--- # Recorded
kubernetes: v1.37.2
digest: 8a4f7e0fd9cb
outcomes:
  3 create Pod: '201'
  4 wait pod/first: reached
  5 show pod/first: a
  6 create Pod: '201'
  7 wait pod/second: reached
  8 show pod/second:
    conditions:
    - 'PodScheduled=False Unschedulable: 0/2 nodes are available: 1 node(s) didn''t match Pod''s node affinity/selector, 1 node(s) didn''t match pod topology spread constraints. preemption: 0/2 nodes are available: 1 No preemption victims found for incoming pod, 1 Preemption is not helpful for scheduling.'
    phase: Pending
    qosClass: BestEffort
  9 create Pod: '201'
  10 wait pod/newer: reached
  11 show pod/newer: a
  13 wait pod/second: reached
  14 show pod/second: b
