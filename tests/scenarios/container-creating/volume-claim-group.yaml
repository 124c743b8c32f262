# fsGroup does not change a claim's hostPath volume, the volume's gid annotation adds a group, and a readOnly claim binds every mount.
- create:
    kind: PersistentVolume
    metadata:
      name: "{{namespace}}"
      annotations: {pv.beta.kubernetes.io/gid: "4000"}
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
      securityContext: {fsGroup: 2000}
      volumes: [{name: v, persistentVolumeClaim: {claimName: x, readOnly: true}}]
      containers:
      - run: id -G | tr ' ' '\n' | sort -nu; stat -c '%n %a %u:%g' /v; touch /v/new 2>&1 || true
        volumeMounts: [{name: v, mountPath: /v}]
- {wait: pod/p, until: Succeeded}
- logs: pod/p
--- # Recorded
kubernetes: v1.37.2
digest: 2ebfd97096a1
outcomes:
  1 create PersistentVolume: '201'
  2 create PersistentVolumeClaim: '201'
  3 wait persistentvolumeclaim/x: reached
  4 create Pod: '201'
  5 wait pod/p: reached
  6 logs pod/p:
  - '0'
  - '2000'
  - '4000'
  - /v 755 0:0
  - 'touch: /v/new: Read-only file system'
