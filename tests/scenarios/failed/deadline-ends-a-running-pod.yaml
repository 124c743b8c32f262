# Past its deadline a pod is unready at once, and fails when its container has ended, whatever the exit code.
- create:
    kind: Pod
    spec:
      terminationGracePeriodSeconds: 300
      containers:
      - run: trap 'until [ -e /go ]; do sleep 1; done; sleep 2; exit 0' TERM; touch /up; sleep 3600 & wait
- {wait: pod/p, until: Ready}
- {exec: pod/p, run: 'until [ -e /up ]; do sleep 1; done'}
- {patch: pod/p, with: {spec: {activeDeadlineSeconds: 1}}}
- {wait: events, until: "length([?reason == 'Killing']) > `0`", seconds: 180}
- show: pod/p
- {exec: pod/p, run: touch /go}
- {wait: pod/p, until: Failed}
- show: pod/p
- {events: pod/p, reasons: [DeadlineExceeded, Killing]}
--- # Recorded
kubernetes: v1.37.2
digest: 274a53e9cd60
outcomes:
  1 create Pod: '201'
  2 wait pod/p: reached
  3 exec pod/p:
    exitCode: 0
    output: []
  4 patch pod/p: '200'
  5 wait events: reached
  6 show pod/p:
    conditions:
    - ContainersReady=False PodFailed
    - Initialized=True
    - PodReadyToStartContainers=True
    - PodScheduled=True
    - Ready=False PodFailed
    containers:
      c:
        ready: true
        restartCount: 0
        started: true
        state: running
    phase: Running
    qosClass: BestEffort
  7 exec pod/p:
    exitCode: 0
    output: []
  8 wait pod/p: reached
  9 show pod/p:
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
        state: terminated Completed 0
    message: Pod was active on the node longer than the specified deadline
    phase: Failed
    qosClass: BestEffort
    reason: DeadlineExceeded
  10 events pod/p:
  - 'Normal DeadlineExceeded: Pod was active on the node longer than the specified deadline'
  - 'Normal Killing: Stopping container c'
