# A space in the path of an HTTP probe is escaped.
- create:
    kind: Pod
    spec:
      containers:
      - run: mkdir /w; echo ok >'/w/a b'; exec httpd -f -p 8080 -h /w
        readinessProbe: {httpGet: {port: 8080, path: /a b}, periodSeconds: 2, timeoutSeconds: 20}
- {wait: pod/p, until: Ready, seconds: 120}
- show: pod/p
--- # Recorded
kubernetes: v1.37.2
digest: ffa6e29997c6
outcomes:
  1 create Pod: '201'
  2 wait pod/p: reached
  3 show pod/p:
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
