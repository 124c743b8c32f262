# The preStop hook also runs, before SIGTERM, when a container is restarted for its liveness probe.
# Report: https://github.com/kubernetes/kubernetes/issues/111593
- create:
    kind: Pod
    spec:
      terminationGracePeriodSeconds: 40
      volumes: [{name: w, emptyDir: {}}]
      containers:
      - run: |
          trap 'echo TERM >> /w/log; exit 0' TERM
          echo start >> /w/log
          echo ok > /w/alive
          httpd -f -p 8080 -h /w &
          wait
        startupProbe: {httpGet: {path: /alive, port: 8080}, periodSeconds: 2, timeoutSeconds: 10, failureThreshold: 60}
        livenessProbe: {httpGet: {path: /alive, port: 8080}, periodSeconds: 4, timeoutSeconds: 10, failureThreshold: 3}
        lifecycle: {preStop: {exec: {command: [sh, -c, "echo preStop >> /w/log"]}}}
        volumeMounts: [{name: w, mountPath: /w}]
- {wait: pod/p, until: Ready, seconds: 120}
- {exec: pod/p, run: rm /w/alive}
- {wait: pod/p, until: "status.containerStatuses[0].restartCount == `1` && status.containerStatuses[0].ready", seconds: 180}
- {exec: pod/p, run: cat /w/log}
- show: pod/p
- {events: pod/p, reasons: [Killing, FailedPreStopHook]}
--- # Recorded
kubernetes: v1.37.2
digest: ff6ed93ec582
outcomes:
  1 create Pod: '201'
  2 wait pod/p: reached
  3 exec pod/p:
    exitCode: 0
    output: []
  4 wait pod/p: reached
  5 exec pod/p:
    exitCode: 0
    output:
    - start
    - preStop
    - TERM
    - start
  6 show pod/p:
    conditions:
    - ContainersReady=True
    - Initialized=True
    - PodReadyToStartContainers=True
    - PodScheduled=True
    - Ready=True
    containers:
      c:
        lastState: terminated Completed 0
        ready: true
        restartCount: 1
        started: true
        state: running
    phase: Running
    qosClass: BestEffort
  7 events pod/p:
  - 'Normal Killing: Container c failed liveness probe, will be restarted'
