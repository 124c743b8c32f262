# A preStop hook is cut off at the end of the grace period, and the container still gets SIGTERM.
- create:
    kind: Pod
    metadata: {finalizers: [example.com/hold]}
    spec:
      terminationGracePeriodSeconds: 5
      containers:
      - run: trap 'echo signal >>/dev/termination-log; exit 0' TERM; touch /up; sleep 3600 & wait
        lifecycle: {preStop: {exec: {command: [sleep, '3600']}}}
- {wait: pod/p, until: Ready}
- {exec: pod/p, run: 'until [ -e /up ]; do sleep 1; done'}
- delete: pod/p
- {wait: pod/p, until: 'metadata.deletionGracePeriodSeconds == `0`', seconds: 120}
- show: pod/p
- {patch: pod/p, with: {metadata: {finalizers: null}}}
- {wait: pod/p, until: Gone}
--- # Recorded
kubernetes: v1.37.2
digest: 002df113449d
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
