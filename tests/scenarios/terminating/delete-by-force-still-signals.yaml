# With a grace period of 0 the container still gets SIGTERM and a moment to answer it.
- create:
    kind: Pod
    metadata: {finalizers: [example.com/hold]}
    spec:
      containers:
      - run: trap 'echo signal >>/dev/termination-log; exit 0' TERM; touch /up; sleep 3600 & wait
- {wait: pod/p, until: Ready}
- {exec: pod/p, run: 'until [ -e /up ]; do sleep 1; done'}
- {delete: pod/p, with: {gracePeriodSeconds: 0}}
- {wait: pod/p, until: "status.phase != 'Running'"}
- show: pod/p
- {patch: pod/p, with: {metadata: {finalizers: null}}}
- {wait: pod/p, until: Gone}
--- # Recorded
kubernetes: v1.37.2
digest: 464b53c21ce0
outcomes:
  1 create Pod: '201'
  2 wait pod/p: reached
  3 exec pod/p:
    exitCode: 0
    output: []
  4 delete pod/p: '200'
  5 wait pod/p: reached
  6 show pod/p:
    conditions:
    - ContainersReady=False PodCompleted
    - Initialized=True PodCompleted
    - 'PodReadyToStartContainers=False PodSandboxNotReady: pod sandbox is not ready'
    - PodScheduled=True
    - Ready=False PodCompleted
    containers:
      c:
        ready: false
        restartCount: 0
        started: false
        state: 'terminated Completed 0: signal

          '
    phase: Succeeded
    qosClass: BestEffort
  7 patch pod/p: '200'
  8 wait pod/p: reached
