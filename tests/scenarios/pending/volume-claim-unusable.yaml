# A pod waits while its claim is missing or unbound, and is scheduled when it is bound.
- node: a
  labels: {pool: test, zone: a}
- sleep: 1
- create:
    kind: Pod
    metadata: {name: p}
    spec:
      nodeSelector: {pool: test}
      volumes: [{name: v, persistentVolumeClaim: {claimName: d}}]
      containers: [{}]
- {wait: pod/p, until: 'status.conditions[?reason == ''Unschedulable'' && contains(message, ''persistentvolumeclaim "d" not found'')]'}
- create:
    kind: PersistentVolumeClaim
    metadata: {name: d}
    spec:
      storageClassName: "{{namespace}}"
      accessModes: [ReadWriteOnce]
      resources: {requests: {storage: 1Gi}}
- {wait: pod/p, until: "status.conditions[?reason == 'Unschedulable' && contains(message, 'pod has unbound immediate PersistentVolumeClaims')]"}
- create:
    kind: PersistentVolume
    metadata: {name: "{{namespace}}-v"}
    spec:
      storageClassName: "{{namespace}}"
      capacity: {storage: 1Gi}
      accessModes: [ReadWriteOnce]
      hostPath: {path: "/tmp/{{namespace}}/v"}
- {wait: pod/p, until: PodScheduled}
- show: pod/p
  fields: spec.nodeName
--- # Recorded
kubernetes: v1.37.2
digest: a7a4a49d45f2
outcomes:
  3 create Pod: '201'
  4 wait pod/p: reached
  5 create PersistentVolumeClaim: '201'
  6 wait pod/p: reached
  7 create PersistentVolume: '201'
  8 wait pod/p: reached
  9 show pod/p: a
