# No probe runs during a postStart hook, so a liveness probe may depend on the hook's work.
- create:
    kind: Pod
    spec:
      containers:
      - lifecycle: {postStart: {exec: {command: [sh, -c, 'sleep 8; touch /loaded']}}}
        livenessProbe: {exec: {command: [test, -e, /loaded]}, periodSeconds: 2, timeoutSeconds: 60, failureThreshold: 1}
- {wait: pod/p, until: Ready, seconds: 120}
- show: pod/p
- {events: pod/p, reasons: [Unhealthy, Killing]}
--- # Recorded
kubernetes: v1.37.2
digest: 6e81ca4047cd
outcomes:
  1 create Pod: '201'
  2 wait pod/p: reached
  3 show pod/p:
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
  4 events pod/p: []
