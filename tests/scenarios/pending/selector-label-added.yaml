# A pod whose node selector matches no node is scheduled when a node gets the label.
- node: a
  labels: {pool: test, zone: a}
- sleep: 1
- create:
    kind: Pod
    metadata: {name: p}
    spec:
      nodeSelector: {disk: ssd}
      containers: [{}]
- {wait: pod/p, until: Unschedulable}
- show: pod/p
- patch: node/a
  with: {metadata: {labels: {disk: ssd}}}
- {wait: pod/p, until: PodScheduled}
- show: pod/p
  fields: spec.nodeName
--- # Recorded
kubernetes: v1.37.2
digest: 4ebfc6c9b46b
outcomes:
  3 create Pod: '201'
  4 wait pod/p: reached
  5 show pod/p:
    conditions:
    - 'PodScheduled=False Unschedulable: 0/2 nodes are available: 2 node(s) didn''t match Pod''s node affinity/selector. preemption: 0/2 nodes are available: 2 Preemption is not helpful for scheduling.'
    phase: Pending
    qosClass: BestEffort
  6 patch node/a: '200'
  7 wait pod/p: reached
  8 show pod/p: a
