# A claim says whether it is unused only once it is bound, and a pod that waits uses it.
- create:
    kind: PersistentVolumeClaim
    spec: {storageClassName: "{{namespace}}", volumeName: "{{namespace}}", accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}
- {show: persistentvolumeclaim/x, fields: &state "status.[phase, conditions[].[type, status, reason, message]]"}
- create:
    kind: PersistentVolume
    metadata: {name: "{{namespace}}"}
    spec: {storageClassName: "{{namespace}}", capacity: {storage: 1Gi}, accessModes: [ReadWriteOnce], hostPath: {path: "/tmp/{{namespace}}"}}
- {wait: persistentvolumeclaim/x, until: "status.phase == 'Bound' && status.conditions"}
- {show: persistentvolumeclaim/x, fields: *state}
- create: {kind: Pod, spec: {schedulerName: none, volumes: [{name: v, persistentVolumeClaim: {claimName: x}}]}}
- {wait: persistentvolumeclaim/x, until: PodUsingPVC}
- {patch: pod/p, subresource: status, with: {status: {phase: Succeeded}}}
- {wait: persistentvolumeclaim/x, until: NoPodsUsingPVC}
--- # Recorded
kubernetes: v1.37.2
digest: 2dc3191cd039
outcomes:
  1 create PersistentVolumeClaim: '201'
  2 show persistentvolumeclaim/x:
  - Pending
  - null
  3 create PersistentVolume: '201'
  4 wait persistentvolumeclaim/x: reached
  5 show persistentvolumeclaim/x:
  - Bound
  - - - Unused
      - 'True'
      - NoPodsUsingPVC
      - No pods are currently referencing this PVC
  6 create Pod: '201'
  7 wait persistentvolumeclaim/x: reached
  8 patch pod/p: '200'
  9 wait persistentvolumeclaim/x: reached
