# An ephemeral container sees the processes of its target, is not restarted, and leaves the pod ready.
- create:
    kind: Pod
    spec:
      containers: [{command: [sleep, '3600']}]
- {wait: pod/p, until: Ready}
- patch: pod/p
  subresource: ephemeralcontainers
  with:
    spec:
      ephemeralContainers:
      - {name: d, image: 'balsa/busybox:1', command: [sh, -c, 'cat /proc/1/comm; exit 3'], targetContainerName: c}
- {wait: pod/p, until: "status.ephemeralContainerStatuses[0].state.terminated != `null`"}
- show: pod/p
- {logs: pod/p, container: d}
--- # Recorded
kubernetes: v1.37.2
digest: 1ae7342c971e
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
        ready: true
        restartCount: 0
        started: true
        state: running
      d:
        ready: false
        restartCount: 0
        state: terminated Error 3
    phase: Running
    qosClass: BestEffort
  6 logs pod/p:
  - sleep
