# A startup probe cannot use a port name that another container of the pod declares, and its container never counts as started.
# Report: https://github.com/nextcloud/helm/issues/63
- create:
    kind: Pod
    spec:
      volumes: [{name: w, emptyDir: {}}]
      containers:
      - run: "echo up > /w/up; exec httpd -f -p 8080 -h /w"
        ports: [{name: web, containerPort: 8080}]
        volumeMounts: [{name: w, mountPath: /w}]
      - startupProbe: {httpGet: {path: /up, port: web}, periodSeconds: 3, timeoutSeconds: 10, failureThreshold: 2}
- {wait: pod/p, until: Running, seconds: 120}
- sleep: 20
- show: pod/p
- {events: pod/p, reasons: [Unhealthy, Killing]}
--- # Recorded
kubernetes: v1.37.2
digest: b677e1c91333
outcomes:
  1 create Pod: '201'
  2 wait pod/p: reached
  4 show pod/p:
    conditions:
    - 'ContainersReady=False ContainersNotReady: containers with unready status: [c2]'
    - Initialized=True
    - PodReadyToStartContainers=True
    - PodScheduled=True
    - 'Ready=False ContainersNotReady: containers with unready status: [c2]'
    containers:
      c:
        ready: true
        restartCount: 0
        started: true
        state: running
      c2:
        ready: false
        restartCount: 0
        started: false
        state: running
    phase: Running
    qosClass: BestEffort
  5 events pod/p:
  - 'Warning Unhealthy: Startup probe errored and resulted in unknown state: port "web" not found'
