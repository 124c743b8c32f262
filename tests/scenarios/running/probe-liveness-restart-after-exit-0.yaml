# Under OnFailure a container that liveness stops gets its preStop hook, and is reported as running again although it exited with 0.
- create:
    kind: Pod
    spec:
      restartPolicy: OnFailure
      terminationGracePeriodSeconds: 60
      containers:
      - run: trap 'echo signal >>/dev/termination-log; exit 0' TERM; echo serving; touch /up; sleep 3600 & wait
        lifecycle:
          postStart: {exec: {command: [sh, -c, 'mkdir /w; touch /w/ok; httpd -p 8080 -h /w >/dev/null 2>&1']}}
          preStop: {exec: {command: [sh, -c, 'echo hook >>/dev/termination-log']}}
        livenessProbe: {httpGet: {port: 8080, path: /ok}, periodSeconds: 2, timeoutSeconds: 20, failureThreshold: 1}
- {wait: pod/p, until: Ready}
- {exec: pod/p, run: 'until [ -e /up ]; do sleep 1; done; rm /w/ok'}
- {wait: pod/p, until: 'status.containerStatuses[0].restartCount == `1` && status.containerStatuses[0].ready', seconds: 180}
- show: pod/p
- {logs: pod/p, with: {previous: true}}
- {events: pod/p, reasons: [Killing]}
--- # Recorded
kubernetes: v1.37.2
digest: b203a69d3910
outcomes:
  1 create Pod: '201'
  2 wait pod/p: reached
  3 exec pod/p:
    exitCode: 0
    output: []
  4 wait pod/p: reached
  5 show pod/p:
    conditions:
    - ContainersReady=True
    - Initialized=True
    - PodReadyToStartContainers=True
    - PodScheduled=True
    - Ready=True
    containers:
      c:
        lastState: 'terminated Completed 0: hook

          signal

          '
        ready: true
        restartCount: 1
        started: true
        state: running
    phase: Running
    qosClass: BestEffort
  6 logs pod/p:
  - serving
  7 events pod/p:
  - 'Normal Killing: Container c failed liveness probe, will be restarted'
