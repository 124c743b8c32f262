# A pod waits for an extended resource or a place, and gets it when another pod is deleted or has ended.
- node: a
  labels: {pool: test}
  allocatable: {cpu: 4, memory: 8Gi, pods: 2, example.com/gadget: 1}
- sleep: 1
- create:
    kind: Pod
    metadata: {name: first}
    spec:
      nodeSelector: {pool: test}
      containers: [{resources: {limits: {example.com/gadget: 1}}}]
- {wait: pod/first, until: PodScheduled}
- create:
    kind: Pod
    metadata: {name: second}
    spec:
      nodeSelector: {pool: test}
      containers: [{resources: {limits: {example.com/gadget: 1}}}]
- {wait: pod/second, until: Unschedulable}
- show: pod/second
- {delete: pod/first, with: {gracePeriodSeconds: 0}}
- {wait: pod/second, until: PodScheduled}
- show: pod/second
  fields: spec.nodeName
- create:
    kind: Pod
    metadata: {name: third}
    spec:
      nodeSelector: {pool: test}
      containers: [{}]
- {wait: pod/third, until: PodScheduled}
- create:
    kind: Pod
    metadata: {name: fourth}
    spec:
      nodeSelector: {pool: test}
      containers: [{}]
- {wait: pod/fourth, until: Unschedulable}
- show: pod/fourth
- patch: pod/third
  subresource: status
  with: {status: {phase: Succeeded}}
- {wait: pod/fourth, until: PodScheduled}
- show: pod/fourth
  fields: spec.nodeName
--- # Recorded
kubernetes: v1.37.2
digest: daeb4a65f574
outcomes:
  3 create Pod: '201'
  4 wait pod/first: reached
  5 create Pod: '201'
  6 wait pod/second: reached
  7 show pod/second:
    conditions:
    - 'PodScheduled=False Unschedulable: 0/2 nodes are available: 1 Insufficient example.com/gadget, 1 node(s) didn''t match Pod''s node affinity/selector. preemption: 0/2 nodes are available: 1 No preemption victims found for incoming pod, 1 Preemption is not helpful for scheduling.'
    phase: Pending
    qosClass: BestEffort
  8 delete pod/first: '200'
  9 wait pod/second: reached
  10 show pod/second: a
  11 create Pod: '201'
  12 wait pod/third: reached
  13 create Pod: '201'
  14 wait pod/fourth: reached
  15 show pod/fourth:
    conditions:
    - 'PodScheduled=False Unschedulable: 0/2 nodes are available: 1 Too many pods, 1 node(s) didn''t match Pod''s node affinity/selector. preemption: 0/2 nodes are available: 1 No preemption victims found for incoming pod, 1 Preemption is not helpful for scheduling.'
    phase: Pending
    qosClass: BestEffort
  16 patch pod/third: '200'
  17 wait pod/fourth: reached
  18 show pod/fourth: a
