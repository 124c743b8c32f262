# Under OnFailure an init container and an app container are each tried again until they succeed.
- create:
    kind: Pod
    spec:
      restartPolicy: OnFailure
      volumes: [{name: v, emptyDir: {}}]
      initContainers:
      - run: if [ ! -e /v/init ]; then touch /v/init; exit 3; fi
        volumeMounts: [{name: v, mountPath: /v}]
      containers:
      - run: if [ ! -e /v/app ]; then touch /v/app; echo first; exit 4; fi; echo second
        volumeMounts: [{name: v, mountPath: /v}]
- {wait: pod/p, until: Succeeded, seconds: 180}
- show: pod/p
- logs: pod/p
--- # Recorded
kubernetes: v1.37.2
digest: 461a6e34a526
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
        lastState: terminated Error 4
        ready: false
        restartCount: 1
        started: false
        state: terminated Completed 0
      i:
        lastState: terminated Error 3
        ready: true
        restartCount: 1
        started: false
        state: terminated Completed 0
    phase: Succeeded
    qosClass: BestEffort
  4 logs pod/p:
  - second
