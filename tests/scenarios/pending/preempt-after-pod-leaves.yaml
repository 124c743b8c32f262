# A pod preempts as soon as the leaving of another makes that enough.
- create:
    kind: PriorityClass
    metadata: {name: "{{namespace}}-high"}
    value: 1
- node: a
  labels: {pool: test, zone: a}
- sleep: 1
- create:
    kind: Pod
    metadata: {name: low}
    spec:
      nodeSelector: {pool: test}
      containers: [{resources: {requests: {cpu: 2}}}]
- create:
    kind: Pod
    metadata: {name: high}
    spec:
      nodeSelector: {pool: test}
      priorityClassName: "{{namespace}}-high"
      containers: [{resources: {requests: {cpu: 2}}}]
- {wait: pods, until: PodScheduled}
- create:
    kind: Pod
    metadata: {name: p}
    spec:
      nodeSelector: {pool: test}
      priorityClassName: "{{namespace}}-high"
      containers: [{resources: {requests: {cpu: 4}}}]
- {wait: pod/p, until: Unschedulable}
- show: pod/p
- {delete: pod/high, with: {gracePeriodSeconds: 0}}
- {wait: pod/low, until: metadata.deletionTimestamp}
- {delete: pod/low, with: {gracePeriodSeconds: 0}}
- {wait: pod/p, until: PodScheduled}
- show: pod/p
  fields: spec.nodeName
--- # Recorded
kubernetes: v1.37.2
digest: 21b9d98a2441
outcomes:
  1 create PriorityClass: '201'
  4 create Pod: '201'
  5 create Pod: '201'
  6 wait pods: reached
  7 create Pod: '201'
  8 wait pod/p: reached
  9 show pod/p:
    conditions:
    - 'PodScheduled=False Unschedulable: 0/2 nodes are available: 1 Insufficient cpu, 1 node(s) didn''t match Pod''s node affinity/selector. preemption: 0/2 nodes are available: 1 Insufficient cpu, 1 Preemption is not helpful for scheduling.'
    phase: Pending
    qosClass: Burstable
  10 delete pod/high: '200'
  11 wait pod/low: reached
  12 delete pod/low: '200'
  13 wait pod/p: reached
  14 show pod/p: a
