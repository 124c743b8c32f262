# An init container counts with the sidecars before it, and not with those after it.
- node: a
  labels: {pool: test, zone: a}
- sleep: 1
- create:
    kind: Pod
    metadata: {name: before}
    spec:
      nodeSelector: {pool: test}
      initContainers: [{restartPolicy: Always, resources: {requests: {cpu: 2}}}, {resources: {requests: {cpu: 3}}}]
      containers: [{}]
- {wait: pod/before, until: Unschedulable}
- show: pod/before
- create:
    kind: Pod
    metadata: {name: after}
    spec:
      nodeSelector: {pool: test}
      initContainers: [{resources: {requests: {cpu: 3}}}, {restartPolicy: Always, resources: {requests: {cpu: 2}}}]
      containers: [{resources: {requests: {cpu: 1}}}]
- {wait: pod/after, until: PodScheduled}
- show: pod/after
  fields: spec.nodeName
- create:
    kind: Pod
    metadata: {name: rest}
    spec:
      nodeSelector: {pool: test}
      containers: [{resources: {requests: {cpu: 1}}}]
- {wait: pod/rest, until: PodScheduled}
- show: pod/rest
  fields: spec.nodeName
- create:
    kind: Pod
    metadata: {name: more}
    spec:
      nodeSelector: {pool: test}
      containers: [{resources: {requests: {cpu: 1m}}}]
- {wait: pod/more, until: Unschedulable}
- show: pod/more
--- # Recorded
kubernetes: v1.37.2
digest: 7af34e827fc9
outcomes:
  3 create Pod: '201'
  4 wait pod/before: reached
  5 show pod/before:
    conditions:
    - 'PodScheduled=False Unschedulable: 0/2 nodes are available: 1 Insufficient cpu, 1 node(s) didn''t match Pod''s node affinity/selector. preemption: 0/2 nodes are available: 2 Preemption is not helpful for scheduling.'
    phase: Pending
    qosClass: Burstable
  6 create Pod: '201'
  7 wait pod/after: reached
  8 show pod/after: a
  9 create Pod: '201'
  10 wait pod/rest: reached
  11 show pod/rest: a
  12 create Pod: '201'
  13 wait pod/more: reached
  14 show pod/more:
    conditions:
    - 'PodScheduled=False Unschedulable: 0/2 nodes are available: 1 Insufficient cpu, 1 node(s) didn''t match Pod''s node affinity/selector. preemption: 0/2 nodes are available: 1 No preemption victims found for incoming pod, 1 Preemption is not helpful for scheduling.'
    phase: Pending
    qosClass: Burstable
