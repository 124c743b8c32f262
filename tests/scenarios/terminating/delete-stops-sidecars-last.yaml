# Sidecars get their signal after the app container has ended, the last one first.
- create:
    kind: Pod
    metadata: {finalizers: [example.com/hold]}
    spec:
      terminationGracePeriodSeconds: 120
      volumes: [{name: v, emptyDir: {}}]
      initContainers:
      - restartPolicy: Always
        run: trap 'echo first >>/v/order; cat /v/order >/dev/termination-log; exit 0' TERM; touch /v/1; sleep 3600 & wait
        volumeMounts: [{name: v, mountPath: /v}]
      - restartPolicy: Always
        run: trap 'sleep 2; echo second >>/v/order; exit 0' TERM; touch /v/2; sleep 3600 & wait
        volumeMounts: [{name: v, mountPath: /v}]
      containers:
      - run: trap 'sleep 4; echo app >>/v/order; exit 0' TERM; touch /v/3; sleep 3600 & wait
        volumeMounts: [{name: v, mountPath: /v}]
- {wait: pod/p, until: Ready, seconds: 180}
- {exec: pod/p, run: 'until [ -e /v/1 ] && [ -e /v/2 ] && [ -e /v/3 ]; do sleep 1; done'}
- delete: pod/p
- {wait: pod/p, until: 'metadata.deletionGracePeriodSeconds == `0`', seconds: 120}
- show: pod/p
- {patch: pod/p, with: {metadata: {finalizers: null}}}
- {wait: pod/p, until: Gone}
--- # Recorded
kubernetes: v1.37.2
digest: c141dcc9eba8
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
        state: terminated Completed 0
      i:
        ready: false
        restartCount: 0
        started: false
        state: 'terminated Completed 0: app

          second

          first

          '
      i2:
        ready: false
        restartCount: 0
        started: false
        state: terminated Completed 0
    phase: Succeeded
    qosClass: BestEffort
  7 patch pod/p: '200'
  8 wait pod/p: reached
