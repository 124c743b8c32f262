# A deleted container gets its preStop hook and then SIGTERM, and exit code 0 makes the pod Succeeded.
- create:
    kind: Pod
    metadata: {finalizers: [example.com/hold]}
    spec:
      terminationGracePeriodSeconds: 120
      containers:
      - run: trap 'echo signal >>/dev/termination-log; exit 0' TERM; touch /up; sleep 3600 & wait
        lifecycle: {preStop: {exec: {command: [sh, -c, 'sleep 3; echo hook >>/dev/termination-log']}}}
- {wait: pod/p, until: Ready}
- {exec: pod/p, run: 'until [ -e /up ]; do sleep 1; done'}
- delete: pod/p
- {wait: pod/p, until: 'metadata.deletionGracePeriodSeconds == `0`', seconds: 120}
- show: pod/p
- {events: pod/p, reasons: [Killing, FailedPreStopHook]}
- {patch: pod/p, with: {metadata: {finalizers: null}}}
- {wait: pod/p, until: Gone}
--- # Recorded
kubernetes: v1.37.2
digest: 81a421f7c4d0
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
        state: 'terminated Completed 0: hook

          signal

          '
    phase: Succeeded
    qosClass: BestEffort
  7 events pod/p:
  - 'Normal Killing: Stopping container c'
  8 patch pod/p: '200'
  9 wait pod/p: reached
