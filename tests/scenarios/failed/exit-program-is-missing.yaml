# A container whose program does not exist ends with StartError and exit code 128.
- create:
    kind: Pod
    spec:
      restartPolicy: Never
      containers: [{command: [absent]}]
- {wait: pod/p, until: Failed}
- show: pod/p
- logs: pod/p
--- # Recorded
kubernetes: v1.37.2
digest: f3af514d9f33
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
        state: terminated StartError 128
    phase: Failed
    qosClass: BestEffort
  4 logs pod/p: []
