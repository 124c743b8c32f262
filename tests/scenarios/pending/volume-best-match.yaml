# A claim gets the volume that is reserved for it, or else the one with the fewest access modes before the smallest.
- create:
    kind: PersistentVolume
    metadata: {name: "{{namespace}}-shared"}
    spec: {storageClassName: "{{namespace}}", capacity: {storage: 1Gi}, accessModes: [ReadWriteOnce, ReadWriteMany], hostPath: {path: "/tmp/{{namespace}}/shared"}}
- create:
    kind: PersistentVolume
    metadata: {name: "{{namespace}}-single"}
    spec: {storageClassName: "{{namespace}}", capacity: {storage: 2Gi}, accessModes: [ReadWriteOnce], hostPath: {path: "/tmp/{{namespace}}/single"}}
- create:
    kind: PersistentVolume
    metadata: {name: "{{namespace}}-reserved"}
    spec:
      storageClassName: "{{namespace}}"
      capacity: {storage: 9Gi}
      accessModes: [ReadWriteOnce]
      claimRef: {namespace: "{{namespace}}", name: first}
      hostPath: {path: "/tmp/{{namespace}}/reserved"}
- {wait: "persistentvolume/{{namespace}}-shared", until: Available}
- {wait: "persistentvolume/{{namespace}}-single", until: Available}
- {wait: "persistentvolume/{{namespace}}-reserved", until: Available}
- create:
    kind: PersistentVolumeClaim
    metadata: {name: first}
    spec: &claim {storageClassName: "{{namespace}}", accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}
- {wait: persistentvolumeclaim/first, until: Bound}
- create: {kind: PersistentVolumeClaim, metadata: {name: second}, spec: *claim}
- {wait: persistentvolumeclaim/second, until: Bound}
- {show: persistentvolumeclaims, fields: "[].[metadata.name, spec.volumeName, status.capacity.storage]"}
--- # Recorded
kubernetes: v1.37.2
digest: 2c91b58794a2
outcomes:
  1 create PersistentVolume: '201'
  2 create PersistentVolume: '201'
  3 create PersistentVolume: '201'
  4 wait persistentvolume/{{namespace}}-shared: reached
  5 wait persistentvolume/{{namespace}}-single: reached
  6 wait persistentvolume/{{namespace}}-reserved: reached
  7 create PersistentVolumeClaim: '201'
  8 wait persistentvolumeclaim/first: reached
  9 create PersistentVolumeClaim: '201'
  10 wait persistentvolumeclaim/second: reached
  11 show persistentvolumeclaims:
  - - first
    - volume-best-match-reserved
    - 9Gi
  - - second
    - volume-best-match-single
    - 2Gi
