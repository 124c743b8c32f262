# Until the startup probe succeeds, the container is neither started nor ready and its liveness probe does not run.
- create:
    kind: Pod
    spec:
      containers:
      - lifecycle: {postStart: {exec: {command: [sh, -c, 'mkdir /w; touch /w/ok; httpd -p 8080 -h /w >/dev/null 2>&1']}}}
        startupProbe: {httpGet: {port: 8080, path: /up}, periodSeconds: 2, timeoutSeconds: 20, failureThreshold: 1000}
        livenessProbe: {httpGet: {port: 8080, path: /up}, periodSeconds: 2, timeoutSeconds: 20, failureThreshold: 1}
- {wait: events, until: "length([?reason == 'Unhealthy']) > `0`", seconds: 180}
- sleep: 5
- show: pod/p
- {exec: pod/p, run: touch /w/up}
- {wait: pod/p, until: Ready}
- show: pod/p
- {events: pod/p, reasons: [Unhealthy, Killing]}
--- # Recorded
kubernetes: v1.37.2
digest: 96279cdf35b0
outcomes:
  1 create Pod: '201'
  2 wait events: reached
  4 show pod/p:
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
        started: false
        state: running
    phase: Running
    qosClass: BestEffort
  5 exec pod/p:
    exitCode: 0
    output: []
  6 wait pod/p: reached
  7 show pod/p:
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
  8 events pod/p:
  - 'Warning Unhealthy: Startup probe failed: HTTP probe failed with statuscode: 404'
