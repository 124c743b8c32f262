# Init containers run in order, and a sidecar lets the next one start when its startup probe has succeeded.
- create:
    kind: Pod
    spec:
      volumes: [{name: v, emptyDir: {}}]
      initContainers:
      - name: sidecar
        restartPolicy: Always
        run: until [ -e /v/go ]; do sleep 1; done; echo sidecar >>/v/order; exec httpd -f -p 8080 -h /v
        startupProbe: {tcpSocket: {port: 8080}, periodSeconds: 2, timeoutSeconds: 20, failureThreshold: 1000}
        volumeMounts: [{name: v, mountPath: /v}]
      - name: init
        run: echo init >>/v/order
        volumeMounts: [{name: v, mountPath: /v}]
      containers:
      - run: echo app >>/v/order; exec sleep 3600
        volumeMounts: [{name: v, mountPath: /v}]
- {wait: pod/p, until: "status.initContainerStatuses[0].state.running != `null`"}
- show: pod/p
- {logs: pod/p, container: c}
- {exec: pod/p, container: sidecar, run: touch /v/go}
- {wait: pod/p, until: Ready, seconds: 120}
- show: pod/p
- {exec: pod/p, container: c, run: 'until grep -q app /v/order; do sleep 1; done; cat /v/order'}
--- # Recorded
kubernetes: v1.37.2
digest: d9ade1ab010a
outcomes:
  1 create Pod: '201'
  2 wait pod/p: reached
  3 show pod/p:
    conditions:
    - 'ContainersReady=False ContainersNotReady: containers with unready status: [sidecar c]'
    - 'Initialized=False ContainersNotInitialized: containers with incomplete status: [sidecar init]'
    - PodReadyToStartContainers=True
    - PodScheduled=True
    - 'Ready=False ContainersNotReady: containers with unready status: [sidecar c]'
    containers:
      c:
        ready: false
        restartCount: 0
        started: false
        state: waiting PodInitializing
      init:
        ready: false
        restartCount: 0
        started: false
        state: waiting PodInitializing
      sidecar:
        ready: false
        restartCount: 0
        started: false
        state: running
    phase: Pending
    qosClass: BestEffort
  4 logs pod/p: '400 container "c" in pod "p" is waiting to start: PodInitializing'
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
      init:
        ready: true
        restartCount: 0
        started: false
        state: terminated Completed 0
      sidecar:
        ready: true
        restartCount: 0
        started: true
        state: running
    phase: Running
    qosClass: BestEffort
  8 exec pod/p:
    exitCode: 0
    output:
    - sidecar
    - init
    - app
