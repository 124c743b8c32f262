# When the work is done a sidecar gets its hook and its signal, and its exit code does not count.
- create:
    kind: Pod
    spec:
      restartPolicy: Never
      terminationGracePeriodSeconds: 60
      volumes: [{name: v, emptyDir: {}}]
      initContainers:
      - restartPolicy: Always
        run: trap 'echo signal >>/dev/termination-log; exit 7' TERM; touch /v/up; sleep 3600 & wait
        lifecycle: {preStop: {exec: {command: [sh, -c, 'echo hook >>/dev/termination-log']}}}
        volumeMounts: [{name: v, mountPath: /v}]
      containers:
      - run: until [ -e /v/up ]; do sleep 1; done
        volumeMounts: [{name: v, mountPath: /v}]
- {wait: pod/p, until: Succeeded, seconds: 120}
- show: pod/p
- {events: pod/p, reasons: [Killing]}
--- # Recorded
kubernetes: v1.37.2
digest: 647e3926b3d7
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
        state: terminated Completed 0
      i:
        ready: false
        restartCount: 0
        started: false
        state: 'terminated Error 7: hook

          signal

          '
    phase: Succeeded
    qosClass: BestEffort
  4 events pod/p:
  - 'Normal Killing: Stopping container i'
