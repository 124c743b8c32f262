# Under Never a pod stays Running after one container has failed, and fails when the last one has ended.
- create:
    kind: Pod
    spec:
      restartPolicy: Never
      containers:
      - run: exit 3
      - run: until [ -e /go ]; do sleep 1; done; sleep 2
- {wait: pod/p, until: "status.containerStatuses[0].state.terminated != `null` && status.containerStatuses[1].ready", seconds: 120}
- show: pod/p
- {exec: pod/p, container: c2, run: touch /go}
- {wait: pod/p, until: Failed}
- show: pod/p
--- # Recorded
kubernetes: v1.37.2
digest: 2682fbf2c00d
outcomes:
  1 create Pod: '201'
  2 wait pod/p: reached
  3 show pod/p:
    conditions:
    - 'ContainersReady=False ContainersNotReady: containers with unready status: [c]'
    - Initialized=True
    - PodReadyToStartContainers=True
    - PodScheduled=True
    - 'Ready=False ContainersNotReady: containers with unready status: [c]'
    containers:
      c:
        ready: false
        restartCount: 0
        started: false
        state: terminated Error 3
      c2:
        ready: true
        restartCount: 0
        started: true
        state: running
    phase: Running
    qosClass: BestEffort
  4 exec pod/p:
    exitCode: 0
    output: []
  5 wait pod/p: reached
  6 show pod/p:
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
        state: terminated Error 3
      c2:
        ready: false
        restartCount: 0
        started: false
        state: terminated Completed 0
    phase: Failed
    qosClass: BestEffort
