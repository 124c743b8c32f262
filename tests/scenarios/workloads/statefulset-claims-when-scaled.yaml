# With whenScaled: Delete only the claim of a pod that is scaled away is deleted.
- create:
    kind: StatefulSet
    spec:
      replicas: 2
      podManagementPolicy: Parallel
      persistentVolumeClaimRetentionPolicy: {whenScaled: Delete}
      volumeClaimTemplates:
        - metadata: {name: data}
          spec: {storageClassName: "{{namespace}}", accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Mi}}}
      template: {spec: {schedulerName: none}}
- {wait: statefulset/x, until: "status.replicas == `2`"}
- {patch: statefulset/x, with: {spec: {replicas: 1}}}
- {wait: persistentvolumeclaim/data-x-1, until: Gone}
- delete: statefulset/x
- {wait: pod/x-0, until: Gone}
- {show: persistentvolumeclaims, fields: "[].metadata.[name, ownerReferences, deletionTimestamp]"}
--- # Recorded
kubernetes: v1.37.2
digest: 641df0cb0875
outcomes:
  1 create StatefulSet: '201'
  2 wait statefulset/x: reached
  3 patch statefulset/x: '200'
  4 wait persistentvolumeclaim/data-x-1: reached
  5 delete statefulset/x: '200'
  6 wait pod/x-0: reached
  7 show persistentvolumeclaims:
  - - data-x-0
    - null
    - null
