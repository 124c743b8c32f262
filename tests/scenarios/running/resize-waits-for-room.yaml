# A resize for which another pod leaves no room is deferred, and ends when it is taken back.
- alone: it asks for all memory of the node
- create: {kind: Pod, metadata: {name: other}, spec: {containers: [{resources: {requests: {memory: 16Mi}}}]}}
- create: {kind: Pod, spec: {containers: [{resources: {requests: {memory: 16Mi}}}]}}
- {wait: pods, until: Ready, seconds: 120}
- patch: pod/p
  subresource: resize
  with: {spec: {containers: [{name: c, resources: {requests: {memory: "{{node/{{node}} status.allocatable.memory}}"}}}]}}
- {wait: pod/p, until: Deferred, seconds: 120}
- show: pod/p
  fields: "status.conditions[?type == 'PodResizePending'].[reason, observedGeneration, contains(message, 'have enough resource: memory')]"
- {show: pod/p, fields: "status.containerStatuses[0].allocatedResources"}
- {wait: events, until: "[?reason == 'ResizeDeferred']"}
- {show: events, fields: "[?reason == 'ResizeDeferred'] | [0].[type, starts_with(message, 'Pod resize OutOfmemory: ')]"}
- {patch: pod/p, subresource: resize, with: {spec: {containers: [{name: c, resources: {requests: {memory: 16Mi}}}]}}}
- {wait: pod/p, until: "status.observedGeneration == `3` && !(status.conditions[?type == 'PodResizePending'])", seconds: 120}
- show: pod/p
--- # Recorded
kubernetes: v1.37.2
digest: b966c211274f
outcomes:
  2 create Pod: '201'
  3 create Pod: '201'
  4 wait pods: reached
  5 patch pod/p: '200'
  6 wait pod/p: reached
  7 show pod/p:
  - - Deferred
    - 2
    - true
  8 show pod/p:
    memory: 16Mi
  9 wait events: reached
  10 show events:
  - Warning
  - true
  11 patch pod/p: '200'
  12 wait pod/p: reached
  13 show pod/p:
    conditions:
    - ContainersReady=True
    - Initialized=True
    - PodReadyToStartContainers=True
    - PodScheduled=True
    - Ready=True
    containers:
      c:
        ready: true
        restartCount: 0
        started: true
        state: running
    phase: Running
    qosClass: Burstable
