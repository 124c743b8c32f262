# A pod that is deleted while an init container runs fails, and its app container goes on waiting.
- create:
    kind: Pod
    metadata: {finalizers: [example.com/hold]}
    spec:
      initContainers: [{command: [sleep, '3600']}]
      containers: [{}]
- {wait: pod/p, until: "status.initContainerStatuses[0].state.running != `null`"}
- delete: pod/p
- {wait: pod/p, until: 'metadata.deletionGracePeriodSeconds == `0`', seconds: 120}
- show: pod/p
- {patch: pod/p, with: {metadata: {finalizers: null}}}
- {wait: pod/p, until: Gone}
--- # Recorded
kubernetes: v1.37.2
digest: fff6ec235529
outcomes:
  1 create Pod: '201'
  2 wait pod/p: reached
  3 delete pod/p: '200'
  4 wait pod/p: reached
  5 show pod/p:
    conditions:
    - 'ContainersReady=False ContainersNotReady: containers with unready status: [c]'
    - 'Initialized=False ContainersNotInitialized: containers with incomplete status: [i]'
    - 'PodReadyToStartContainers=False PodSandboxNotReady: pod sandbox is not ready'
    - PodScheduled=True
    - 'Ready=False ContainersNotReady: containers with unready status: [c]'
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
        state: terminated Error 137
    phase: Failed
    qosClass: BestEffort
  6 patch pod/p: '200'
  7 wait pod/p: reached
