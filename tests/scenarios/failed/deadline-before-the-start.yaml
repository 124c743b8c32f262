# A container that never ran when its pod's deadline passes counts as lost, and has no log.
- create:
    kind: Pod
    spec:
      containers: [{envFrom: [{configMapRef: {name: absent}}]}]
- {wait: pod/p, until: CreateContainerConfigError}
- {patch: pod/p, with: {spec: {activeDeadlineSeconds: 1}}}
- {wait: pod/p, until: "status.phase == 'Failed' && status.containerStatuses[0].state.terminated != `null`"}
- show: pod/p
- logs: pod/p
--- # Recorded
kubernetes: v1.37.2
digest: e7d87603c0fd
outcomes:
  1 create Pod: '201'
  2 wait pod/p: reached
  3 patch pod/p: '200'
  4 wait pod/p: reached
  5 show pod/p:
    conditions:
    - ContainersReady=False PodFailed
    - Initialized=True
    - 'PodReadyToStartContainers=False PodSandboxNotReady: pod sandbox is not ready'
    - PodScheduled=True
    - Ready=False PodFailed
    containers:
      c:
        ready: false
        restartCount: 0
        started: false
        state: 'terminated ContainerStatusUnknown 137: The container could not be located when the pod was terminated'
    message: Pod was active on the node longer than the specified deadline
    phase: Failed
    qosClass: BestEffort
    reason: DeadlineExceeded
  6 logs pod/p: 400 container "c" in pod "p" is terminated
