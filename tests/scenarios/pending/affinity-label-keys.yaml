# An affinity's label keys take the values that the pod has at its creation, and keep them when it is relabelled.
- node: a
  labels: {pool: test, zone: a}
- sleep: 1
- create:
    kind: Pod
    metadata: {name: old, labels: {app: web, version: "1"}}
    spec:
      nodeSelector: {pool: test}
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
          - {topologyKey: zone, labelSelector: {matchLabels: {app: web}}, matchLabelKeys: [version]}
      containers: [{}]
- {wait: pod/old, until: PodScheduled}
- show: pod/old
  fields: spec.affinity
- create:
    kind: Pod
    metadata: {name: new, labels: {app: web, version: "2"}}
    spec:
      nodeSelector: {pool: test}
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
          - {topologyKey: zone, labelSelector: {matchLabels: {app: web}}, matchLabelKeys: [version]}
      containers: [{}]
- {wait: pod/new, until: PodScheduled}
- show: pod/new
  fields: spec.nodeName
- create:
    kind: Pod
    metadata: {name: jealous, labels: {app: web, version: "3"}}
    spec:
      nodeSelector: {pool: test}
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
          - {topologyKey: zone, labelSelector: {matchLabels: {app: web}}, mismatchLabelKeys: [version]}
      containers: [{}]
- {wait: pod/jealous, until: Unschedulable}
- show: pod/jealous
- patch: pod/old
  with: {metadata: {labels: {version: "9"}}}
- sleep: 1
- create:
    kind: Pod
    metadata: {name: same, labels: {app: web, version: "1"}}
    spec:
      nodeSelector: {pool: test}
      containers: [{}]
- {wait: pod/same, until: Unschedulable}
- show: pod/same
--- # Recorded
kubernetes: v1.37.2
digest: 42502ff8ede7
outcomes:
  3 create Pod: '201'
  4 wait pod/old: reached
  5 show pod/old:
    podAntiAffinity:
      requiredDuringSchedulingIgnoredDuringExecution:
      - labelSelector:
          matchExpressions:
          - key: version
            operator: In
            values:
            - '1'
          matchLabels:
            app: web
        matchLabelKeys:
        - version
        topologyKey: zone
  6 create Pod: '201'
  7 wait pod/new: reached
  8 show pod/new: a
  9 create Pod: '201'
  10 wait pod/jealous: reached
  11 show pod/jealous:
    conditions:
    - 'PodScheduled=False Unschedulable: 0/2 nodes are available: 1 node(s) didn''t match Pod''s node affinity/selector, 1 node(s) didn''t match pod anti-affinity rules. preemption: 0/2 nodes are available: 1 No preemption victims found for incoming pod, 1 Preemption is not helpful for scheduling.'
    phase: Pending
    qosClass: BestEffort
  12 patch pod/old: '200'
  14 create Pod: '201'
  15 wait pod/same: reached
  16 show pod/same:
    conditions:
    - 'PodScheduled=False Unschedulable: 0/2 nodes are available: 1 node(s) didn''t match Pod''s node affinity/selector, 1 node(s) didn''t satisfy existing pods anti-affinity rules. preemption: 0/2 nodes are available: 1 No preemption victims found for incoming pod, 1 Preemption is not helpful for scheduling.'
    phase: Pending
    qosClass: BestEffort
