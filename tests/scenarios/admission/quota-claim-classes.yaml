# A quota on claims counts a class that the old annotation names, and takes a claim with an attributes class for one that has it.
- create:
    kind: ResourceQuota
    metadata: {name: gold}
    spec:
      hard: {gold.storageclass.storage.k8s.io/requests.storage: 2Gi}
- {wait: resourcequota/gold, until: 'status.used."gold.storageclass.storage.k8s.io/requests.storage"'}
- create:
    kind: ResourceQuota
    metadata: {name: slow}
    spec:
      hard: {persistentvolumeclaims: 0}
      scopeSelector: {matchExpressions: [{scopeName: VolumeAttributesClass, operator: NotIn, values: [fast]}]}
- {wait: resourcequota/slow, until: 'status.used."persistentvolumeclaims"'}
- sleep: 1
- create:
    kind: PersistentVolumeClaim
    metadata: {name: annotated, annotations: {volume.beta.kubernetes.io/storage-class: gold}}
    spec:
      accessModes: [ReadWriteOnce]
      resources: {requests: {storage: 1536Mi}}
      volumeAttributesClassName: fast
- show: resourcequota/gold
  fields: status.used
- create:
    kind: PersistentVolumeClaim
    metadata: {name: large}
    spec:
      storageClassName: gold
      accessModes: [ReadWriteOnce]
      resources: {requests: {storage: 1Gi}}
      volumeAttributesClassName: fast
  dryRun: true
- create:
    kind: PersistentVolumeClaim
    metadata: {name: plain}
    spec:
      storageClassName: silver
      accessModes: [ReadWriteOnce]
      resources: {requests: {storage: 1Gi}}
  dryRun: true
--- # Recorded
kubernetes: v1.37.2
digest: 12f54aa9d86a
outcomes:
  1 create ResourceQuota: '201'
  2 wait resourcequota/gold: reached
  3 create ResourceQuota: '201'
  4 wait resourcequota/slow: reached
  6 create PersistentVolumeClaim:
    answer: '201'
    warnings:
    - 'metadata.annotations[volume.beta.kubernetes.io/storage-class]: deprecated since v1.8; use "storageClassName" attribute instead'
  7 show resourcequota/gold:
    gold.storageclass.storage.k8s.io/requests.storage: 1536Mi
  8 create PersistentVolumeClaim: '403 persistentvolumeclaims "large" is forbidden: exceeded quota: gold, requested: gold.storageclass.storage.k8s.io/requests.storage=1Gi, used: gold.storageclass.storage.k8s.io/requests.storage=1536Mi, limited: gold.storageclass.storage.k8s.io/requests.storage=2Gi'
  9 create PersistentVolumeClaim: '403 persistentvolumeclaims "plain" is forbidden: exceeded quota: slow, requested: persistentvolumeclaims=1, used: persistentvolumeclaims=0, limited: persistentvolumeclaims=0'
