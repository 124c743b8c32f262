# An affinity to a node's name leaves the other nodes unasked.
- node: a
  labels: {pool: test, zone: a}
- node: b
  labels: {pool: test, zone: b}
- sleep: 1
- create:
    kind: Pod
    metadata: {name: named}
    spec:
      affinity:
        nodeAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            nodeSelectorTerms:
            - {matchFields: [{key: metadata.name, operator: In, values: [b]}]}
      containers: [{}]
- {wait: pod/named, until: PodScheduled}
- show: pod/named
  fields: spec.nodeName
- create:
    kind: Pod
    metadata: {name: large}
    spec:
      affinity:
        nodeAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            nodeSelectorTerms:
            - {matchFields: [{key: metadata.name, operator: In, values: [b]}]}
      containers: [{resources: {requests: {cpu: 5}}}]
- {wait: pod/large, until: Unschedulable}
- show: pod/large
- create:
    kind: Pod
    metadata: {name: absent}
    spec:
      affinity:
        nodeAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            nodeSelectorTerms:
            - {matchFields: [{key: metadata.name, operator: In, values: [absent]}]}
      containers: [{}]
- {wait: pod/absent, until: Unschedulable}
- show: pod/absent
- create:
    kind: Pod
    metadata: {name: conflict}
    spec:
      affinity:
        nodeAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            nodeSelectorTerms:
            - {matchFields: [{key: metadata.name, operator: In, values: [a]}, {key: metadata.name, operator: In, values: [b]}]}
      containers: [{}]
- {wait: pod/conflict, until: "status.conditions[?reason == 'Unschedulable' && contains(message, 'pod affinity terms conflict')]"}
--- # Recorded
kubernetes: v1.37.2
digest: 66cfaff604c0
outcomes:
  4 create Pod: '201'
  5 wait pod/named: reached
  6 show pod/named: b
  7 create Pod: '201'
  8 wait pod/large: reached
  9 show pod/large:
    conditions:
    - 'PodScheduled=False Unschedulable: 0/3 nodes are available: 1 Insufficient cpu, 2 node(s) didn''t satisfy plugin(s) [NodeAffinity]. preemption: 0/3 nodes are available: 3 Preemption is not helpful for scheduling.'
    phase: Pending
    qosClass: Burstable
  10 create Pod: '201'
  11 wait pod/absent: reached
  12 show pod/absent:
    conditions:
    - 'PodScheduled=False Unschedulable: 0/3 nodes are available: 3 node(s) didn''t satisfy plugin(s) [NodeAffinity]. preemption: 0/3 nodes are available: 3 Preemption is not helpful for scheduling.'
    phase: Pending
    qosClass: BestEffort
  13 create Pod: '201'
  14 wait pod/conflict: reached
