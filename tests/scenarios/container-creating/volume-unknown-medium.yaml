# The API accepts an emptyDir of an unknown medium, and the node does not mount it.
- create:
    kind: Pod
    spec:
      volumes: [{name: v, emptyDir: {medium: memory}}]
      containers: [{volumeMounts: [{name: v, mountPath: /v}]}]
- {wait: events, until: "[?contains(message, 'medium')]"}
- show: pod/p
- {events: pod/p, reasons: [FailedMount]}
--- # Recorded
kubernetes: v1.37.2
digest: 0e4155cb138a
outcomes:
  1 create Pod: '201'
  2 wait events: reached
  3 show pod/p:
    conditions:
    - 'ContainersReady=False ContainersNotReady: containers with unready status: [c]'
    - Initialized=True
    - 'PodReadyToStartContainers=False PodSandboxNotReady: no pod sandbox exists'
    - PodScheduled=True
    - 'Ready=False ContainersNotReady: containers with unready status: [c]'
    containers:
      c:
        ready: false
        restartCount: 0
        started: false
        state: waiting ContainerCreating
    phase: Pending
    qosClass: BestEffort
  4 events pod/p:
  - 'Warning FailedMount: MountVolume.SetUp failed for volume "v" : unknown storage medium "memory"'
