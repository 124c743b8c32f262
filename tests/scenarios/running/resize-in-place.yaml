# A resize changes a running container's resources without a restart, and its events list them.
- create:
    kind: Pod
    spec:
      initContainers: [{run: "true"}]
      containers: [{resources: {requests: {cpu: 10m, memory: 16Mi}, limits: {memory: 64Mi}}}]
- {wait: pod/p, until: Ready, seconds: 120}
- patch: pod/p
  subresource: resize
  with: {spec: {containers: [{name: c, resources: {requests: {memory: 24Mi}, limits: {memory: 96Mi}}}]}}
- {wait: events, until: "[?reason == 'ResizeCompleted']", seconds: 180}
- {wait: pod/p, until: "status.containerStatuses[0].resources.limits.memory == '96Mi' && !(status.conditions[?starts_with(type, 'PodResize')])", seconds: 120}
- {show: pod/p, fields: "[status.observedGeneration, status.containerStatuses[0].[restartCount, allocatedResources, resources]]"}
- {events: pod/p, reasons: [ResizeStarted, ResizeCompleted, Killing]}
--- # Recorded
kubernetes: v1.37.2
digest: 35b8daaf6fe9
outcomes:
  1 create Pod: '201'
  2 wait pod/p: reached
  3 patch pod/p: '200'
  4 wait events: reached
  5 wait pod/p: reached
  6 show pod/p:
  - 2
  - - 0
    - cpu: 10m
      memory: 24Mi
    - limits:
        memory: 96Mi
      requests:
        cpu: 10m
        memory: 24Mi
  7 events pod/p:
  - 'Normal ResizeCompleted: Pod resize completed: {"initContainers":[{"name":"i","resources":{}}],"containers":[{"name":"c","resources":{"limits":{"memory":"96Mi"},"requests":{"cpu":"10m","memory":"24Mi"}}}],"generation":2}'
  - 'Normal ResizeStarted: Pod resize started: {"initContainers":[{"name":"i","resources":{}}],"containers":[{"name":"c","resources":{"limits":{"memory":"96Mi"},"requests":{"cpu":"10m","memory":"24Mi"}}}],"generation":2}'
