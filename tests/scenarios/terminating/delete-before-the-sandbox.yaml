# A pod that is deleted while it waits for a volume fails, and its container counts as lost.
- create:
    kind: Pod
    metadata: {finalizers: [example.com/hold]}
    spec:
      volumes: [{name: v, configMap: {name: absent}}]
      containers:
      - volumeMounts: [{name: v, mountPath: /v}]
- {wait: events, until: "length([?reason == 'FailedMount']) > `0`", seconds: 180}
- show: pod/p
- delete: pod/p
- {wait: pod/p, until: 'metadata.deletionGracePeriodSeconds == `0`', seconds: 120}
- show: pod/p
- {patch: pod/p, with: {metadata: {finalizers: null}}}
- {wait: pod/p, until: Gone}
--- # Recorded
kubernetes: v1.37.2
digest: c0935b2fee79
outcomes:
  1 create Pod: '201'
  2 wait events: reached
  3 show pod/p:
    conditions:
    - 'ContainersReady=False ContainersNotReady: containers with unready status: [c]'
    - Initialized=True
    - 'PodReadyToStartContainers=False PodSandboxNotReady: no pod sandbox exists'
    - PodScheduled=True
    - 'Ready=False ContainersNotReady: containers with unready status: [c]'
    containers:
      c:
        ready: false
        restartCount: 0
        started: false
        state: waiting ContainerCreating
    phase: Pending
    qosClass: BestEffort
  4 delete pod/p: '200'
  5 wait pod/p: reached
  6 show pod/p:
    conditions:
    - 'ContainersReady=False ContainersNotReady: containers with unready status: [c]'
    - Initialized=True
    - 'PodReadyToStartContainers=False PodSandboxNotReady: no pod sandbox exists'
    - PodScheduled=True
    - 'Ready=False ContainersNotReady: containers with unready status: [c]'
    containers:
      c:
        ready: false
        restartCount: 0
        started: false
        state: 'terminated ContainerStatusUnknown 137: The container could not be located when the pod was terminated'
    phase: Failed
    qosClass: BestEffort
  7 patch pod/p: '200'
  8 wait pod/p: reached
