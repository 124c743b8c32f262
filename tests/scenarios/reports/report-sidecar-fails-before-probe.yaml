# Under Never, a sidecar with a startup probe that exits on its first attempt is restarted and probed again, so the main container starts.
# Report: https://github.com/kubernetes/kubernetes/issues/132826
- create:
    kind: Pod
    spec:
      restartPolicy: Never
      volumes: [{name: w, emptyDir: {}}]
      initContainers:
      - restartPolicy: Always
        run: "if [ ! -e /w/tried ]; then touch /w/tried; exit 1; fi; exec httpd -f -p 8080 -h /w"
        startupProbe: {httpGet: {path: /tried, port: 8080}, initialDelaySeconds: 5, periodSeconds: 3, timeoutSeconds: 10, failureThreshold: 60}
        volumeMounts: [{name: w, mountPath: /w}]
      containers: [{}]
- {wait: pod/p, until: Ready, seconds: 240}
- show: pod/p
--- # Recorded
kubernetes: v1.37.2
digest: 7457a33e0774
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
      i:
        lastState: terminated Error 1
        ready: true
        restartCount: 1
        started: true
        state: running
    phase: Running
    qosClass: BestEffort
