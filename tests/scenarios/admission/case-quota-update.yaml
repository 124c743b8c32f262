# A quota refuses an update that adds a node port or grows a claim beyond it.
- create:
    kind: StorageClass
    metadata: {name: "{{namespace}}"}
    provisioner: kubernetes.io/no-provisioner
    allowVolumeExpansion: true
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
    kind: ResourceQuota
    metadata: {name: q}
    spec:
      hard: {services.nodeports: 0, requests.storage: 2Gi}
- {wait: resourcequota/q, until: 'status.used."services.nodeports"'}
- sleep: 1
- create:
    kind: Service
    spec: {ports: [{port: 80}]}
- patch: service/x
  with: {spec: {type: NodePort}}
- patch: service/x
  with: {spec: {selector: {app: web}}}
- create:
    kind: PersistentVolumeClaim
    metadata: {name: d}
    spec:
      storageClassName: "{{namespace}}"
      accessModes: [ReadWriteOnce]
      resources: {requests: {storage: 1Gi}}
- {wait: persistentvolumeclaim/d, until: Bound}
- patch: persistentvolumeclaim/d
  with: {spec: {resources: {requests: {storage: 50Gi}}}}
- patch: persistentvolumeclaim/d
  with: {spec: {resources: {requests: {storage: 2Gi}}}}
- show: resourcequota/q
  fields: status.used
--- # Recorded
kubernetes: v1.37.2
digest: 22bf2b431cc2
outcomes:
  1 create StorageClass: '201'
  2 create PersistentVolume: '201'
  3 wait persistentvolume/{{namespace}}-v: reached
  4 create ResourceQuota: '201'
  5 wait resourcequota/q: reached
  7 create Service: '201'
  8 patch service/x: '403 services "x" is forbidden: exceeded quota: q, requested: services.nodeports=1, used: services.nodeports=0, limited: services.nodeports=0'
  9 patch service/x: '200'
  10 create PersistentVolumeClaim: '201'
  11 wait persistentvolumeclaim/d: reached
  12 patch persistentvolumeclaim/d: '403 persistentvolumeclaims "d" is forbidden: exceeded quota: q, requested: requests.storage=49Gi, used: requests.storage=1Gi, limited: requests.storage=2Gi'
  13 patch persistentvolumeclaim/d: '200'
  14 show resourcequota/q:
    requests.storage: 2Gi
    services.nodeports: '0'
