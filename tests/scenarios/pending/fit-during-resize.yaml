# CPU that an unfinished resize moves from one container to another is held once.
- node: a
  labels: {pool: test, zone: a}
- sleep: 1
- create:
    kind: Pod
    metadata: {name: resized}
    spec:
      nodeSelector: {pool: test}
      containers: [{resources: {requests: {cpu: 1}}}, {resources: {requests: {cpu: 2}}}]
- {wait: pod/resized, until: PodScheduled}
- patch: pod/resized
  subresource: status
  with:
    status:
      containerStatuses:
      - {name: c, image: "balsa/busybox:1", imageID: "", ready: true, restartCount: 0, allocatedResources: {cpu: "2"}, resources: {requests: {cpu: "2"}}}
      - {name: c2, image: "balsa/busybox:1", imageID: "", ready: true, restartCount: 0, allocatedResources: {cpu: "1"}, resources: {requests: {cpu: "1"}}}
- sleep: 1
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
digest: 1be1716846c6
outcomes:
  3 create Pod: '201'
  4 wait pod/resized: reached
  5 patch pod/resized: '200'
  7 create Pod: '201'
  8 wait pod/rest: reached
  9 show pod/rest: a
  10 create Pod: '201'
  11 wait pod/more: reached
  12 show pod/more:
    conditions:
    - 'PodScheduled=False Unschedulable: 0/2 nodes are available: 1 Insufficient cpu, 1 node(s) didn''t match Pod''s node affinity/selector. preemption: 0/2 nodes are available: 1 No preemption victims found for incoming pod, 1 Preemption is not helpful for scheduling.'
    phase: Pending
    qosClass: Burstable
