# A pod's own requests replace those of its containers, and its overhead is added.
- create:
    kind: RuntimeClass
    metadata: {name: "{{namespace}}"}
    handler: runc
    overhead: {podFixed: {cpu: 500m}}
- node: a
  labels: {pool: test, zone: a}
- sleep: 1
- create:
    kind: Pod
    metadata: {name: whole}
    spec:
      nodeSelector: {pool: test}
      resources: {requests: {cpu: 3}}
      containers: [{resources: {requests: {cpu: 100m}}}]
- {wait: pod/whole, until: PodScheduled}
- show: pod/whole
  fields: spec.nodeName
- create:
    kind: Pod
    metadata: {name: heavy}
    spec:
      nodeSelector: {pool: test}
      runtimeClassName: "{{namespace}}"
      containers: [{resources: {requests: {cpu: 501m}}}]
- {wait: pod/heavy, until: Unschedulable}
- show: pod/heavy
- create:
    kind: Pod
    metadata: {name: exact}
    spec:
      nodeSelector: {pool: test}
      runtimeClassName: "{{namespace}}"
      containers: [{resources: {requests: {cpu: 500m}}}]
- {wait: pod/exact, until: PodScheduled}
- show: pod/exact
  fields: spec.nodeName
--- # Recorded
kubernetes: v1.37.2
digest: f2a87d24f340
outcomes:
  1 create RuntimeClass: '201'
  4 create Pod: '201'
  5 wait pod/whole: reached
  6 show pod/whole: a
  7 create Pod: '201'
  8 wait pod/heavy: reached
  9 show pod/heavy:
    conditions:
    - 'PodScheduled=False Unschedulable: 0/2 nodes are available: 1 Insufficient cpu, 1 node(s) didn''t match Pod''s node affinity/selector. preemption: 0/2 nodes are available: 1 No preemption victims found for incoming pod, 1 Preemption is not helpful for scheduling.'
    phase: Pending
    qosClass: Burstable
  10 create Pod: '201'
  11 wait pod/exact: reached
  12 show pod/exact: a
