# An init container that fails under Never fails the pod: its sidecar is stopped and nothing else starts.
- create:
    kind: Pod
    spec:
      restartPolicy: Never
      initContainers:
      - {name: sidecar, restartPolicy: Always, command: [sleep, '3600']}
      - {name: init, run: echo cannot; exit 4}
      containers: [{}]
- {wait: pod/p, until: Failed, seconds: 120}
- show: pod/p
- {logs: pod/p, container: init}
- {logs: pod/p, container: c}
--- # Recorded
kubernetes: v1.37.2
digest: 9d8d75ba7deb
outcomes:
  1 create Pod: '201'
  2 wait pod/p: reached
  3 show pod/p:
    conditions:
    - ContainersReady=False PodFailed
    - 'Initialized=False ContainersNotInitialized: containers with incomplete status: [sidecar init]'
    - 'PodReadyToStartContainers=False PodSandboxNotReady: pod sandbox is not ready'
    - PodScheduled=True
    - Ready=False PodFailed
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
        state: terminated Error 4
      sidecar:
        ready: false
        restartCount: 0
        started: false
        state: terminated Error 137
    phase: Failed
    qosClass: BestEffort
  4 logs pod/p:
  - cannot
  5 logs pod/p: '400 container "c" in pod "p" is waiting to start: PodInitializing'
