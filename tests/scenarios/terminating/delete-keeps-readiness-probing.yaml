# A terminating pod stays ready until its readiness probe fails, and its liveness probe no longer stops it.
- create:
    kind: Pod
    spec:
      terminationGracePeriodSeconds: 300
      containers:
      - run: trap 'until [ -e /go ]; do sleep 1; done; sleep 2; exit 0' TERM; touch /up; sleep 3600 & wait
        lifecycle: {postStart: {exec: {command: [sh, -c, 'mkdir /w; touch /w/ok; httpd -p 8080 -h /w >/dev/null 2>&1']}}}
        readinessProbe: {exec: {command: [test, -e, /w/ok]}, periodSeconds: 5, timeoutSeconds: 30, failureThreshold: 1}
        livenessProbe: {httpGet: {port: 8080, path: /ok}, periodSeconds: 2, timeoutSeconds: 20, failureThreshold: 1}
- {wait: pod/p, until: Ready}
- {exec: pod/p, run: 'until [ -e /up ]; do sleep 1; done'}
- delete: pod/p
- {wait: events, until: "length([?reason == 'Killing']) > `0`", seconds: 180}
- show: pod/p
- {exec: pod/p, run: rm /w/ok}
- {wait: pod/p, until: ContainersNotReady}
- show: pod/p
- {events: pod/p, reasons: [Killing]}
- {exec: pod/p, run: touch /go}
- {wait: pod/p, until: Gone}
--- # Recorded
kubernetes: v1.37.2
digest: 680cecc4a196
outcomes:
  1 create Pod: '201'
  2 wait pod/p: reached
  3 exec pod/p:
    exitCode: 0
    output: []
  4 delete pod/p: '200'
  5 wait events: reached
  6 show pod/p:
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
  7 exec pod/p:
    exitCode: 0
    output: []
  8 wait pod/p: reached
  9 show pod/p:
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
  10 events pod/p:
  - 'Normal Killing: Stopping container c'
  11 exec pod/p:
    exitCode: 0
    output: []
  12 wait pod/p: reached
