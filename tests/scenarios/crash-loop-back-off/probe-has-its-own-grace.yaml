# A liveness probe's grace period replaces the pod's.
- create:
    kind: Pod
    spec:
      terminationGracePeriodSeconds: 3600
      containers:
      - command: [sleep, '3600']
        lifecycle: {postStart: {exec: {command: [sh, -c, 'mkdir /w; touch /w/ok; httpd -p 8080 -h /w >/dev/null 2>&1']}}}
        livenessProbe:
          httpGet: {port: 8080, path: /ok}
          periodSeconds: 2
          timeoutSeconds: 20
          failureThreshold: 1
          terminationGracePeriodSeconds: 1
- {wait: pod/p, until: Ready}
- {exec: pod/p, run: rm /w/ok}
- {wait: pod/p, until: 'status.containerStatuses[0].restartCount == `1` && status.containerStatuses[0].ready', seconds: 180}
- show: pod/p
- {delete: pod/p, with: {gracePeriodSeconds: 1}}
- {wait: pod/p, until: Gone}
--- # Recorded
kubernetes: v1.37.2
digest: f75fcce3b5ea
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
        lastState: terminated Error 137
        ready: true
        restartCount: 1
        started: true
        state: running
    phase: Running
    qosClass: BestEffort
  6 delete pod/p: '200'
  7 wait pod/p: reached
