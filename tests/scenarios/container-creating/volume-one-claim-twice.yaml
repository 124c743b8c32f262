# Two volumes of a pod may name the same claim.
- create:
    kind: PersistentVolume
    metadata: {name: "{{namespace}}"}
    spec:
      storageClassName: "{{namespace}}"
      accessModes: [ReadWriteOnce]
      capacity: {storage: 1Mi}
      hostPath: {path: "/tmp/{{namespace}}/data", type: DirectoryOrCreate}
- create:
    kind: PersistentVolumeClaim
    spec: {storageClassName: "{{namespace}}", accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Mi}}}
- {wait: persistentvolumeclaim/x, until: Bound}
- create:
    kind: Pod
    spec:
      restartPolicy: Never
      volumes: [{name: a, persistentVolumeClaim: {claimName: x}}, {name: b, persistentVolumeClaim: {claimName: x}}]
      containers:
      - run: echo shared >/a/file; cat /b/file; rm /b/file
        volumeMounts: [{name: a, mountPath: /a}, {name: b, mountPath: /b}]
- {wait: pod/p, until: Succeeded}
- logs: pod/p
--- # Recorded
kubernetes: v1.37.2
digest: 2cd125001995
outcomes:
  1 create PersistentVolume: '201'
  2 create PersistentVolumeClaim: '201'
  3 wait persistentvolumeclaim/x: reached
  4 create Pod: '201'
  5 wait pod/p: reached
  6 logs pod/p:
  - shared
