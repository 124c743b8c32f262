# An exec probe fails when its time is over, and its command knows the container's literal variables.
- create:
    kind: Pod
    spec:
      containers:
      - env: [{name: PAUSE, value: '1000'}]
        readinessProbe: {exec: {command: [sleep, $(PAUSE)]}, periodSeconds: 10, timeoutSeconds: 2}
- {wait: events, until: "length([?reason == 'Unhealthy']) > `0`", seconds: 180}
- show: pod/p
- {events: pod/p, reasons: [Unhealthy]}
--- # Recorded
kubernetes: v1.37.2
digest: acfbb2e49944
outcomes:
  1 create Pod: '201'
  2 wait events: reached
  3 show pod/p:
    conditions:
    - 'ContainersReady=False ContainersNotReady: containers with unready status: [c]'
    - Initialized=True
    - PodReadyToStartContainers=True
    - PodScheduled=True
    - 'Ready=False ContainersNotReady: containers with unready status: [c]'
    containers:
      c:
        ready: false
        restartCount: 0
        started: true
        state: running
    phase: Running
    qosClass: BestEffort
  4 events pod/p:
  - 'Warning Unhealthy: Readiness probe failed: command timed out: "sleep 1000" timed out after 2s'
