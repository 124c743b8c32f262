# A pod on the host's network has the node's address while it still waits for a volume.
- create:
    kind: Pod
    spec:
      hostNetwork: true
      volumes: [{name: v, configMap: {name: absent}}]
      containers: [{volumeMounts: [{name: v, mountPath: /v}]}]
- {wait: pod/p, until: status.hostIP}
- {show: pod/p, fields: "status.podIP == status.hostIP"}
- show: pod/p
--- # Recorded
kubernetes: v1.37.2
digest: 804c8b037226
outcomes:
  1 create Pod: '201'
  2 wait pod/p: reached
  3 show pod/p: true
  4 show pod/p:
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
