# A new claim gets the default class unless it names an empty one, and the finalizer that protects it.
- alone: a default class applies to every new claim
- create:
    kind: StorageClass
    metadata: {name: "{{namespace}}", annotations: {storageclass.kubernetes.io/is-default-class: "true"}}
    provisioner: kubernetes.io/no-provisioner
    volumeBindingMode: WaitForFirstConsumer
- sleep: 1
- create:
    kind: PersistentVolumeClaim
    metadata: {name: plain}
    spec:
      accessModes: [ReadWriteOnce]
      resources: {requests: {storage: 1Gi}}
- show: persistentvolumeclaim/plain
  fields: "[spec.storageClassName, metadata.finalizers]"
- create:
    kind: PersistentVolumeClaim
    metadata: {name: empty}
    spec:
      storageClassName: ""
      accessModes: [ReadWriteOnce]
      resources: {requests: {storage: 1Gi}}
- show: persistentvolumeclaim/empty
  fields: "[spec.storageClassName, metadata.finalizers]"
--- # Recorded
kubernetes: v1.37.2
digest: 8f3b2a9c1c05
outcomes:
  2 create StorageClass: '201'
  4 create PersistentVolumeClaim: '201'
  5 show persistentvolumeclaim/plain:
  - storage-class-defaulted
  - - kubernetes.io/pvc-protection
  6 create PersistentVolumeClaim: '201'
  7 show persistentvolumeclaim/empty:
  - ''
  - - kubernetes.io/pvc-protection
