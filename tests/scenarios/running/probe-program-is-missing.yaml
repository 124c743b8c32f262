# A liveness probe whose program cannot be started gives an event and restarts nothing.
- create:
    kind: Pod
    spec:
      containers:
      - livenessProbe: {exec: {command: [absent]}, periodSeconds: 10, timeoutSeconds: 20, failureThreshold: 1}
- {wait: pod/p, until: Ready}
- {wait: events, until: "length([?reason == 'Unhealthy' && contains(message, 'Liveness probe errored')]) > `0`", seconds: 120}
- sleep: 15
- show: pod/p
- {events: pod/p, reasons: [Killing]}
--- # Recorded
kubernetes: v1.37.2
digest: b632c319640f
outcomes:
  1 create Pod: '201'
  2 wait pod/p: reached
  3 wait events: reached
  5 show pod/p:
    conditions:
    - ContainersReady=True
    - Initialized=True
    - PodReadyToStartContainers=True
    - PodScheduled=True
    - Ready=True
    containers:
      c:
        ready: true
        restartCount: 0
        started: true
        state: running
    phase: Running
    qosClass: BestEffort
  6 events pod/p: []
