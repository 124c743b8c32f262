# A pod needs a toleration for each hard taint, and is scheduled when it gets the last one.
- node: a
  labels: {pool: test}
  taints: [{key: team, value: red, effect: NoSchedule}, {key: spot, effect: NoExecute}, {key: old, effect: PreferNoSchedule}]
- sleep: 1
- create:
    kind: Pod
    metadata: {name: wrong}
    spec:
      nodeSelector: {pool: test}
      tolerations: [{key: team, value: blue}, {key: spot, operator: Exists}]
      containers: [{}]
- {wait: pod/wrong, until: Unschedulable}
- show: pod/wrong
- create:
    kind: Pod
    metadata: {name: all}
    spec:
      nodeSelector: {pool: test}
      tolerations: [{operator: Exists}]
      containers: [{}]
- {wait: pod/all, until: PodScheduled}
- show: pod/all
  fields: spec.nodeName
- patch: pod/wrong
  with: [{op: add, path: /spec/tolerations/-, value: {key: team, value: red}}]
- {wait: pod/wrong, until: PodScheduled}
- show: pod/wrong
  fields: spec.nodeName
--- # Recorded
kubernetes: v1.37.2
digest: 523bec8f5246
outcomes:
  3 create Pod: '201'
  4 wait pod/wrong: reached
  5 show pod/wrong:
    conditions:
    - 'PodScheduled=False Unschedulable: 0/2 nodes are available: 1 node(s) didn''t match Pod''s node affinity/selector, 1 node(s) had untolerated taint(s). preemption: 0/2 nodes are available: 2 Preemption is not helpful for scheduling.'
    phase: Pending
    qosClass: BestEffort
  6 create Pod: '201'
  7 wait pod/all: reached
  8 show pod/all: a
  9 patch pod/wrong: '200'
  10 wait pod/wrong: reached
  11 show pod/wrong: a
