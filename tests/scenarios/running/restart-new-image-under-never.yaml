# A new image replaces a running container even under Never.
- create:
    kind: Pod
    spec:
      restartPolicy: Never
      containers: [{command: [sleep, '3600']}]
- {wait: pod/p, until: Ready}
- {patch: pod/p, with: {spec: {containers: [{name: c, image: 'docker.io/balsa/busybox:1'}]}}}
- {wait: pod/p, until: 'status.containerStatuses[0].restartCount == `1` && status.containerStatuses[0].ready', seconds: 180}
- show: pod/p
- {events: pod/p, reasons: [Killing]}
--- # Recorded
kubernetes: v1.37.2
digest: ebb0c87c7808
outcomes:
  1 create Pod: '201'
  2 wait pod/p: reached
  3 patch pod/p: '200'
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
  6 events pod/p:
  - 'Normal Killing: Container c definition changed, will be restarted'
