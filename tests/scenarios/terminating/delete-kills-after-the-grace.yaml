# A container that ignores SIGTERM is killed after the deletion's grace period, which replaces the pod's.
- create:
    kind: Pod
    metadata: {finalizers: [example.com/hold]}
    spec:
      terminationGracePeriodSeconds: 3600
      containers: [{command: [sleep, '3600']}]
- {wait: pod/p, until: Ready}
- {delete: pod/p, with: {gracePeriodSeconds: 3}}
- {wait: pod/p, until: 'metadata.deletionGracePeriodSeconds == `0`', seconds: 120}
- show: pod/p
- {patch: pod/p, with: {metadata: {finalizers: null}}}
- {wait: pod/p, until: Gone}
--- # Recorded
kubernetes: v1.37.2
digest: edce44870c34
outcomes:
  1 create Pod: '201'
  2 wait pod/p: reached
  3 delete pod/p: '200'
  4 wait pod/p: reached
  5 show pod/p:
    conditions:
    - ContainersReady=False PodFailed
    - Initialized=True
    - 'PodReadyToStartContainers=False PodSandboxNotReady: pod sandbox is not ready'
    - PodScheduled=True
    - Ready=False PodFailed
    containers:
      c:
        ready: false
        restartCount: 0
        started: false
        state: terminated Error 137
    phase: Failed
    qosClass: BestEffort
  6 patch pod/p: '200'
  7 wait pod/p: reached
