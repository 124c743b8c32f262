# A claim that waits for its pod gets the smallest volume that its selector takes, and the pod follows it.
- create:
    kind: StorageClass
    metadata: {name: "{{namespace}}"}
    provisioner: kubernetes.io/no-provisioner
    volumeBindingMode: WaitForFirstConsumer
- node: a
  labels: {pool: test, zone: a}
- node: b
  labels: {pool: test, zone: b}
- sleep: 1
- create:
    kind: PersistentVolume
    metadata: {name: "{{namespace}}-slow"}
    spec:
      storageClassName: "{{namespace}}"
      capacity: {storage: 1Gi}
      accessModes: [ReadWriteOnce]
      hostPath: {path: "/tmp/{{namespace}}/slow"}
      nodeAffinity: {required: {nodeSelectorTerms: [{matchExpressions: [{key: zone, operator: In, values: [a]}]}]}}
- {wait: "persistentvolume/{{namespace}}-slow", until: Available}
- create:
    kind: PersistentVolume
    metadata: {name: "{{namespace}}-small", labels: {speed: fast}}
    spec:
      storageClassName: "{{namespace}}"
      capacity: {storage: 2Gi}
      accessModes: [ReadWriteOnce]
      hostPath: {path: "/tmp/{{namespace}}/small"}
      nodeAffinity: {required: {nodeSelectorTerms: [{matchExpressions: [{key: zone, operator: In, values: [b]}]}]}}
- {wait: "persistentvolume/{{namespace}}-small", until: Available}
- create:
    kind: PersistentVolume
    metadata: {name: "{{namespace}}-large", labels: {speed: fast}}
    spec:
      storageClassName: "{{namespace}}"
      capacity: {storage: 3Gi}
      accessModes: [ReadWriteOnce]
      hostPath: {path: "/tmp/{{namespace}}/large"}
      nodeAffinity: {required: {nodeSelectorTerms: [{matchExpressions: [{key: zone, operator: In, values: [b]}]}]}}
- {wait: "persistentvolume/{{namespace}}-large", until: Available}
- create:
    kind: PersistentVolumeClaim
    metadata: {name: d}
    spec:
      storageClassName: "{{namespace}}"
      accessModes: [ReadWriteOnce]
      resources: {requests: {storage: 1Gi}}
      selector: {matchLabels: {speed: fast}}
- create:
    kind: PersistentVolumeClaim
    metadata: {name: huge}
    spec:
      storageClassName: "{{namespace}}"
      accessModes: [ReadWriteOnce]
      resources: {requests: {storage: 9Gi}}
- sleep: 1
- create:
    kind: Pod
    metadata: {name: p}
    spec:
      nodeSelector: {pool: test}
      volumes: [{name: v, persistentVolumeClaim: {claimName: d}}]
      containers: [{}]
- {wait: pod/p, until: PodScheduled}
- show: pod/p
  fields: spec.nodeName
- show: persistentvolumeclaim/d
  fields: spec.volumeName
- create:
    kind: Pod
    metadata: {name: elsewhere}
    spec:
      nodeSelector: {zone: a}
      volumes: [{name: v, persistentVolumeClaim: {claimName: d}}]
      containers: [{}]
- {wait: pod/elsewhere, until: Unschedulable}
- show: pod/elsewhere
- create:
    kind: Pod
    metadata: {name: huge}
    spec:
      nodeSelector: {pool: test}
      volumes: [{name: v, persistentVolumeClaim: {claimName: huge}}]
      containers: [{}]
- {wait: pod/huge, until: Unschedulable}
- show: pod/huge
--- # Recorded
kubernetes: v1.37.2
digest: d7b3c4b74c43
outcomes:
  1 create StorageClass: '201'
  5 create PersistentVolume: '201'
  6 wait persistentvolume/{{namespace}}-slow: reached
  7 create PersistentVolume: '201'
  8 wait persistentvolume/{{namespace}}-small: reached
  9 create PersistentVolume: '201'
  10 wait persistentvolume/{{namespace}}-large: reached
  11 create PersistentVolumeClaim: '201'
  12 create PersistentVolumeClaim: '201'
  14 create Pod: '201'
  15 wait pod/p: reached
  16 show pod/p: b
  17 show persistentvolumeclaim/d: volume-first-consumer-small
  18 create Pod: '201'
  19 wait pod/elsewhere: reached
  20 show pod/elsewhere:
    conditions:
    - 'PodScheduled=False Unschedulable: 0/3 nodes are available: 1 node(s) didn''t match PersistentVolume''s node affinity, 2 node(s) didn''t match Pod''s node affinity/selector. preemption: 0/3 nodes are available: 3 Preemption is not helpful for scheduling.'
    phase: Pending
    qosClass: BestEffort
  21 create Pod: '201'
  22 wait pod/huge: reached
  23 show pod/huge:
    conditions:
    - 'PodScheduled=False Unschedulable: 0/3 nodes are available: 1 node(s) didn''t match Pod''s node affinity/selector, 2 node(s) didn''t find available persistent volumes to bind. preemption: 0/3 nodes are available: 3 Preemption is not helpful for scheduling.'
    phase: Pending
    qosClass: BestEffort
