# A pod is ready while its readiness probe succeeds and its gate is open, and a failure restarts nothing.
- create:
    kind: Pod
    spec:
      readinessGates: [{conditionType: example.com/open}]
      containers:
      - lifecycle: {postStart: {exec: {command: [sh, -c, 'mkdir /w; touch /w/ok; httpd -p 8080 -h /w >/dev/null 2>&1']}}}
        readinessProbe: {httpGet: {port: 8080, path: /ok}, periodSeconds: 2, timeoutSeconds: 20}
- {wait: pod/p, until: ContainersReady}
- show: pod/p
- patch: pod/p
  subresource: status
  with: {status: {conditions: [{type: example.com/open, status: 'True'}]}}
- {wait: pod/p, until: Ready}
- {exec: pod/p, run: rm /w/ok}
- {wait: pod/p, until: ContainersNotReady}
- show: pod/p
- {events: pod/p, reasons: [Unhealthy, Killing]}
- {exec: pod/p, run: touch /w/ok}
- {wait: pod/p, until: Ready}
--- # Recorded
kubernetes: v1.37.2
digest: 851234e7df3b
outcomes:
  1 create Pod: '201'
  2 wait pod/p: reached
  3 show pod/p:
    conditions:
    - ContainersReady=True
    - Initialized=True
    - PodReadyToStartContainers=True
    - PodScheduled=True
    - 'Ready=False ReadinessGatesNotReady: corresponding condition of pod readiness gate "example.com/open" does not exist.'
    containers:
      c:
        ready: true
        restartCount: 0
        started: true
        state: running
    phase: Running
    qosClass: BestEffort
  4 patch pod/p: '200'
  5 wait pod/p: reached
  6 exec pod/p:
    exitCode: 0
    output: []
  7 wait pod/p: reached
  8 show pod/p:
    conditions:
    - 'ContainersReady=False ContainersNotReady: containers with unready status: [c]'
    - Initialized=True
    - PodReadyToStartContainers=True
    - PodScheduled=True
    - 'Ready=False ContainersNotReady: containers with unready status: [c]'
    - example.com/open=True
    containers:
      c:
        ready: false
        restartCount: 0
        started: true
        state: running
    phase: Running
    qosClass: BestEffort
  9 events pod/p:
  - 'Warning Unhealthy: Readiness probe failed: HTTP probe failed with statuscode: 404'
  10 exec pod/p:
    exitCode: 0
    output: []
  11 wait pod/p: reached
