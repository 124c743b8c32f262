# A cordoned node takes only pods that tolerate it, and the others when it is uncordoned.
- node: a
  labels: {pool: test, zone: a}
- sleep: 1
- patch: node/a
  with: {spec: {unschedulable: true}}
- {wait: node/a, until: "spec.taints[?key == 'node.kubernetes.io/unschedulable']"}
- sleep: 1
- create:
    kind: Pod
    metadata: {name: p}
    spec:
      nodeSelector: {pool: test}
      containers: [{}]
- {wait: pod/p, until: Unschedulable}
- show: pod/p
- create:
    kind: Pod
    metadata: {name: tolerant}
    spec:
      nodeSelector: {pool: test}
      tolerations: [{key: node.kubernetes.io/unschedulable, operator: Exists}]
      containers: [{}]
- {wait: pod/tolerant, until: PodScheduled}
- show: pod/tolerant
  fields: spec.nodeName
- patch: node/a
  with: {spec: {unschedulable: false}}
- {wait: pod/p, until: PodScheduled}
- show: pod/p
  fields: spec.nodeName
--- # Recorded
kubernetes: v1.37.2
digest: 8eedb86ed26f
outcomes:
  3 patch node/a: '200'
  4 wait node/a: reached
  6 create Pod: '201'
  7 wait pod/p: reached
  8 show pod/p:
    conditions:
    - 'PodScheduled=False Unschedulable: 0/2 nodes are available: 1 node(s) didn''t match Pod''s node affinity/selector, 1 node(s) were unschedulable. preemption: 0/2 nodes are available: 2 Preemption is not helpful for scheduling.'
    phase: Pending
    qosClass: BestEffort
  9 create Pod: '201'
  10 wait pod/tolerant: reached
  11 show pod/tolerant: a
  12 patch node/a: '200'
  13 wait pod/p: reached
  14 show pod/p: a
