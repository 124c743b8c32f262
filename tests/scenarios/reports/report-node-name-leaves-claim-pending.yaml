# A pod with nodeName does not count as first consumer, so its claim stays unbound until another pod goes through the scheduler.
# Report: https://github.com/kubernetes/kubernetes/issues/95767
- create:
    kind: StorageClass
    metadata: {name: "{{namespace}}"}
    provisioner: kubernetes.io/no-provisioner
    volumeBindingMode: WaitForFirstConsumer
- create:
    kind: PersistentVolume
    metadata: {name: "{{namespace}}"}
    spec:
      storageClassName: "{{namespace}}"
      accessModes: [ReadWriteOnce]
      capacity: {storage: 10Mi}
      hostPath: {path: "/tmp/{{namespace}}/data", type: DirectoryOrCreate}
- sleep: 3
- create:
    kind: PersistentVolumeClaim
    spec: {storageClassName: "{{namespace}}", accessModes: [ReadWriteOnce], resources: {requests: {storage: 10Mi}}}
- create:
    kind: Pod
    spec:
      nodeName: "{{node}}"
      restartPolicy: Never
      volumes: [{name: v, persistentVolumeClaim: {claimName: x}}]
      containers: [{run: "true", volumeMounts: [{name: v, mountPath: /v}]}]
- {wait: pod/p, until: ContainerCreating}
- sleep: 20
- {show: persistentvolumeclaim/x, fields: status.phase}
- show: pod/p
- create:
    kind: Pod
    metadata: {name: q}
    spec:
      restartPolicy: Never
      volumes: [{name: v, persistentVolumeClaim: {claimName: x}}]
      containers: [{run: "true", volumeMounts: [{name: v, mountPath: /v}]}]
- {wait: pods, until: Succeeded, seconds: 300}
- {show: persistentvolumeclaim/x, fields: status.phase}
--- # Recorded
kubernetes: v1.37.2
digest: 157bd790bba9
outcomes:
  1 create StorageClass: '201'
  2 create PersistentVolume: '201'
  4 create PersistentVolumeClaim: '201'
  5 create Pod: '201'
  6 wait pod/p: reached
  8 show persistentvolumeclaim/x: Pending
  9 show pod/p:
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
  10 create Pod: '201'
  11 wait pods: reached
  12 show persistentvolumeclaim/x: Bound
