# The second restart for a failed liveness probe is as immediate as the first.
- create:
    kind: Pod
    spec:
      containers:
      - command: [sleep, '3600']
        lifecycle: {postStart: {exec: {command: [sh, -c, 'mkdir /w; touch /w/ok; httpd -p 8080 -h /w >/dev/null 2>&1']}}}
        livenessProbe: {httpGet: {port: 8080, path: /ok}, periodSeconds: 2, timeoutSeconds: 20, failureThreshold: 1}
- {wait: pod/p, until: Ready}
- {exec: pod/p, run: rm /w/ok}
- {wait: pod/p, until: 'status.containerStatuses[0].restartCount == `1` && status.containerStatuses[0].ready', seconds: 180}
- {exec: pod/p, run: rm /w/ok}
- {wait: pod/p, until: 'status.containerStatuses[0].restartCount == `2` && status.containerStatuses[0].ready', seconds: 180}
- show: pod/p
- {events: pod/p, reasons: [Killing, BackOff]}
--- # Recorded
kubernetes: v1.37.2
digest: 849aece3e692
outcomes:
  1 create Pod: '201'
  2 wait pod/p: reached
  3 exec pod/p:
    exitCode: 0
    output: []
  4 wait pod/p: reached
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
        lastState: terminated Error 137
        ready: true
        restartCount: 2
        started: true
        state: running
    phase: Running
    qosClass: BestEffort
  8 events pod/p:
  - 'Normal Killing: Container c failed liveness probe, will be restarted'
