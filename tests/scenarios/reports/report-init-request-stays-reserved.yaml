# The large request of an init container stays reserved on the node after that container has finished.
# Report: https://github.com/kubernetes/kubernetes/issues/124282
- {node: "{{namespace}}-a", labels: {pool: init}}
- create:
    kind: Pod
    spec:
      nodeSelector: {pool: init}
      initContainers: [{run: "true", resources: {requests: {cpu: "3"}}}]
      containers: [{resources: {requests: {cpu: 50m}}}]
- {wait: pod/p, until: PodScheduled}
# The node has no agent, so this step reports in its place that the init container is done.
- patch: pod/p
  subresource: status
  with:
    status:
      phase: Running
      conditions: [{type: Initialized, status: "True"}]
      initContainerStatuses:
      - {name: i, image: "balsa/busybox:1", imageID: "", ready: true, restartCount: 0, state: {terminated: {exitCode: 0, reason: Completed}}}
      containerStatuses:
      - {name: c, image: "balsa/busybox:1", imageID: "", ready: true, restartCount: 0, state: {running: {}}}
- {wait: pod/p, until: Running}
- create: {kind: Pod, metadata: {name: large}, spec: {nodeSelector: {pool: init}, containers: [{resources: {requests: {cpu: "2"}}}]}}
- {wait: pod/large, until: "status.conditions[?type == 'PodScheduled']"}
- show: pod/large
- create: {kind: Pod, metadata: {name: fits}, spec: {nodeSelector: {pool: init}, containers: [{resources: {requests: {cpu: "1"}}}]}}
- {wait: pod/fits, until: PodScheduled}
--- # Recorded
kubernetes: v1.37.2
digest: 69f86ca290ae
outcomes:
  2 create Pod: '201'
  3 wait pod/p: reached
  4 patch pod/p: '200'
  5 wait pod/p: reached
  6 create Pod: '201'
  7 wait pod/large: reached
  8 show pod/large:
    conditions:
    - 'PodScheduled=False Unschedulable: 0/2 nodes are available: 1 Insufficient cpu, 1 node(s) didn''t match Pod''s node affinity/selector. preemption: 0/2 nodes are available: 1 No preemption victims found for incoming pod, 1 Preemption is not helpful for scheduling.'
    phase: Pending
    qosClass: Burstable
  9 create Pod: '201'
  10 wait pod/fits: reached
