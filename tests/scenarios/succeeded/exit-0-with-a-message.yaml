# A pod that has succeeded keeps its termination message and its log.
- create:
    kind: Pod
    spec:
      restartPolicy: Never
      containers:
      - run: echo one; echo two; printf three; echo all done >/result
        terminationMessagePath: /result
- {wait: pod/p, until: Succeeded}
- show: pod/p
- {show: pod/p, fields: '[status.podIP != `null`, status.containerStatuses[0].state.terminated.message]'}
- logs: pod/p
- {logs: pod/p, with: {limitBytes: 5}}
- {logs: pod/p, with: {previous: true}}
--- # Recorded
kubernetes: v1.37.2
digest: a2e0190af234
outcomes:
  1 create Pod: '201'
  2 wait pod/p: reached
  3 show pod/p:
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
        state: 'terminated Completed 0: all done

          '
    phase: Succeeded
    qosClass: BestEffort
  4 show pod/p:
  - true
  - 'all done

    '
  5 logs pod/p:
  - one
  - two
  - three
  6 logs pod/p:
  - one
  - t
  7 logs pod/p: 400 previous terminated container "c" in pod "p" not found
