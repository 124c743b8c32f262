# A sidecar that has started once does not keep later containers from starting when it crashes.
- create:
    kind: Pod
    spec:
      volumes: [{name: v, emptyDir: {}}]
      initContainers:
      - name: sidecar
        restartPolicy: Always
        run: |
          if [ -e /v/crash ]; then touch /v/again; exec sleep 3600; fi
          httpd -p 8080 -h /v
          until [ -e /v/crash ]; do sleep 1; done
          exit 1
        startupProbe: {tcpSocket: {port: 8080}, periodSeconds: 2, timeoutSeconds: 20, failureThreshold: 1000}
        volumeMounts: [{name: v, mountPath: /v}]
      - name: init
        run: touch /v/crash; until [ -e /v/again ]; do sleep 1; done
        volumeMounts: [{name: v, mountPath: /v}]
      containers: [{}]
- {wait: pod/p, until: "status.containerStatuses[0].ready && status.initContainerStatuses[0].restartCount == `1`", seconds: 180}
- show: pod/p
--- # Recorded
kubernetes: v1.37.2
digest: b15161bbf49a
outcomes:
  1 create Pod: '201'
  2 wait pod/p: reached
  3 show pod/p:
    conditions:
    - 'ContainersReady=False ContainersNotReady: containers with unready status: [sidecar]'
    - Initialized=True
    - PodReadyToStartContainers=True
    - PodScheduled=True
    - 'Ready=False ContainersNotReady: containers with unready status: [sidecar]'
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
        lastState: terminated Error 1
        ready: false
        restartCount: 1
        started: false
        state: running
    phase: Running
    qosClass: BestEffort
