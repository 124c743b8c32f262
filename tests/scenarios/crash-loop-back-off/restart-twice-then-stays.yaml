# The second crash brings a back-off, and the run before the current one keeps its state and its log.
- create:
    kind: Pod
    spec:
      volumes: [{name: v, emptyDir: {}}]
      containers:
      - run: echo >>/v/runs; n=`wc -l </v/runs`; echo run $n; if [ $n -lt 3 ]; then exit $n; fi; exec sleep 3600
        volumeMounts: [{name: v, mountPath: /v}]
- {wait: pod/p, until: 'status.containerStatuses[0].restartCount == `2` && status.containerStatuses[0].ready', seconds: 180}
- show: pod/p
- {logs: pod/p, with: {previous: true}}
- {events: pod/p, reasons: [BackOff]}
--- # Recorded
kubernetes: v1.37.2
digest: a2e044b9325c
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
        lastState: terminated Error 2
        ready: true
        restartCount: 2
        started: true
        state: running
    phase: Running
    qosClass: BestEffort
  4 logs pod/p:
  - run 2
  5 events pod/p:
  - 'Warning BackOff: Back-off restarting failed container c in pod p_restart-twice-then-stays(UID)'
