# A claim may grow only when it is bound and its class allows it.
- create:
    kind: StorageClass
    metadata: {name: "{{namespace}}"}
    provisioner: kubernetes.io/no-provisioner
- create:
    kind: PersistentVolumeClaim
    metadata: {name: unbound}
    spec:
      storageClassName: "{{namespace}}"
      accessModes: [ReadWriteOnce]
      resources: {requests: {storage: 5Gi}}
- patch: persistentvolumeclaim/unbound
  with: {spec: {resources: {requests: {storage: 6Gi}}}}
- create:
    kind: PersistentVolume
    metadata: {name: "{{namespace}}-v"}
    spec:
      storageClassName: "{{namespace}}"
      capacity: {storage: 1Gi}
      accessModes: [ReadWriteOnce]
      hostPath: {path: "/tmp/{{namespace}}/v"}
- {wait: "persistentvolume/{{namespace}}-v", until: Available}
- create:
    kind: PersistentVolumeClaim
    metadata: {name: bound}
    spec:
      storageClassName: "{{namespace}}"
      accessModes: [ReadWriteOnce]
      resources: {requests: {storage: 1Gi}}
- {wait: persistentvolumeclaim/bound, until: Bound}
- patch: persistentvolumeclaim/bound
  with: {spec: {resources: {requests: {storage: 2Gi}}}}
- patch: "storageclass/{{namespace}}"
  with: {allowVolumeExpansion: true}
- sleep: 1
- patch: persistentvolumeclaim/bound
  with: {spec: {resources: {requests: {storage: 2Gi}}}}
--- # Recorded
kubernetes: v1.37.2
digest: bd7e912081ee
outcomes:
  1 create StorageClass: '201'
  2 create PersistentVolumeClaim: '201'
  3 patch persistentvolumeclaim/unbound: 422 spec
  4 create PersistentVolume: '201'
  5 wait persistentvolume/{{namespace}}-v: reached
  6 create PersistentVolumeClaim: '201'
  7 wait persistentvolumeclaim/bound: reached
  8 patch persistentvolumeclaim/bound: '403 persistentvolumeclaims "bound" is forbidden: only dynamically provisioned pvc can be resized and the storageclass that provisions the pvc must support resize'
  9 patch storageclass/{{namespace}}: '200'
  11 patch persistentvolumeclaim/bound: '200'
