# A postStart hook that fails stops its container.
- create:
    kind: Pod
    spec:
      restartPolicy: Never
      containers:
      - command: [sleep, '3600']
        lifecycle: {postStart: {exec: {command: ['false']}}}
- {wait: pod/p, until: Failed}
- show: pod/p
- {events: pod/p, reasons: [FailedPostStartHook, Killing]}
--- # Recorded
kubernetes: v1.37.2
digest: 83b0ebfd8487
outcomes:
  1 create Pod: '201'
  2 wait pod/p: reached
  3 show pod/p:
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
        state: terminated Error 137
    phase: Failed
    qosClass: BestEffort
  4 events pod/p:
  - 'Normal Killing: FailedPostStartHook'
  - 'Warning FailedPostStartHook: PostStartHook failed'
