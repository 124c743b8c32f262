# An HTTP probe does not take a 302 for success, but follows it on the same host and judges the page it leads to.
# Report: https://github.com/kubernetes/kubernetes/issues/73172
- create:
    kind: Pod
    spec:
      volumes: [{name: w, emptyDir: {}}]
      containers:
      # httpd answers /app with a redirect to /app/, and that with 404 until there is an index.html.
      - run: "mkdir -p /w/app; echo up > /w/up; exec httpd -f -p 8080 -h /w"
        startupProbe: {httpGet: {path: /up, port: 8080}, periodSeconds: 2, timeoutSeconds: 10, failureThreshold: 60}
        readinessProbe: {httpGet: {path: /app, port: 8080}, periodSeconds: 3, timeoutSeconds: 10}
        volumeMounts: [{name: w, mountPath: /w}]
- {wait: pod/p, until: "status.containerStatuses[0].started", seconds: 120}
- sleep: 15
- show: pod/p
- {exec: pod/p, run: "echo fine > /w/app/index.html"}
- {wait: pod/p, until: Ready}
- {events: pod/p, reasons: [ProbeWarning]}
--- # Recorded
kubernetes: v1.37.2
digest: 0ae1c9faac44
outcomes:
  1 create Pod: '201'
  2 wait pod/p: reached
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
        started: true
        state: running
    phase: Running
    qosClass: BestEffort
  5 exec pod/p:
    exitCode: 0
    output: []
  6 wait pod/p: reached
  7 events pod/p: []
