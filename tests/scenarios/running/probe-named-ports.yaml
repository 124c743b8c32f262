# A probe finds its port by name, and one with an unknown name counts neither as a success nor as a failure.
- create:
    kind: Pod
    spec:
      containers:
      - lifecycle: {postStart: {exec: {command: [sh, -c, 'mkdir /w; touch /w/ok; httpd -p 8080 -h /w >/dev/null 2>&1']}}}
        ports: [{name: web, containerPort: 8080}]
        readinessProbe: {tcpSocket: {port: web}, periodSeconds: 2, timeoutSeconds: 20}
        livenessProbe: {httpGet: {port: absent}, periodSeconds: 2, timeoutSeconds: 20, failureThreshold: 1}
- {wait: pod/p, until: Ready}
- {wait: events, until: "length([?reason == 'Unhealthy']) > `0`", seconds: 180}
- sleep: 5
- show: pod/p
- {events: pod/p, reasons: [Unhealthy, Killing]}
--- # Recorded
kubernetes: v1.37.2
digest: c9368e7cd2f1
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
  6 events pod/p:
  - 'Warning Unhealthy: Liveness probe errored and resulted in unknown state: port "absent" not found'
