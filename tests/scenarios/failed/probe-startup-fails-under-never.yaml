# A startup probe that never succeeds fails a pod that does not restart.
- create:
    kind: Pod
    spec:
      restartPolicy: Never
      containers:
      - command: [sleep, '3600']
        startupProbe: {tcpSocket: {port: 8080}, periodSeconds: 2, timeoutSeconds: 20, failureThreshold: 2}
- {wait: pod/p, until: Failed, seconds: 120}
- show: pod/p
- {events: pod/p, reasons: [Unhealthy]}
--- # Recorded
kubernetes: v1.37.2
digest: 738dc130efc8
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
        state: terminated Error 137
    phase: Failed
    qosClass: BestEffort
  4 events pod/p:
  - 'Warning Unhealthy: Startup probe failed: dial tcp ADDRESS:8080: connect: connection refused'
