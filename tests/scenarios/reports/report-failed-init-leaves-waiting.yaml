# When an init container fails under Never, the containers that never started are reported as waiting, not as terminated.
# Report: https://github.com/kubernetes/kubernetes/issues/108733
- create:
    kind: Pod
    spec:
      restartPolicy: Never
      initContainers: [{run: exit 103}, {run: "true"}]
      containers: [{run: echo main}]
- {wait: pod/p, until: Failed, seconds: 120}
- sleep: 10
- show: pod/p
- {logs: pod/p, container: c}
--- # Recorded
kubernetes: v1.37.2
digest: b98b7a7fa59d
outcomes:
  1 create Pod: '201'
  2 wait pod/p: reached
  4 show pod/p:
    conditions:
    - ContainersReady=False PodFailed
    - 'Initialized=False ContainersNotInitialized: containers with incomplete status: [i i2]'
    - 'PodReadyToStartContainers=False PodSandboxNotReady: pod sandbox is not ready'
    - PodScheduled=True
    - Ready=False PodFailed
    containers:
      c:
        ready: false
        restartCount: 0
        started: false
        state: waiting PodInitializing
      i:
        ready: false
        restartCount: 0
        started: false
        state: terminated Error 103
      i2:
        ready: false
        restartCount: 0
        started: false
        state: waiting PodInitializing
    phase: Failed
    qosClass: BestEffort
  5 logs pod/p: '400 container "c" in pod "p" is waiting to start: PodInitializing'
