# With whenDeleted: Delete the claims go with the StatefulSet, although its pod never became ready.
- create:
    kind: StatefulSet
    spec:
      persistentVolumeClaimRetentionPolicy: {whenDeleted: Delete}
      volumeClaimTemplates:
        - metadata: {name: data}
          spec: {storageClassName: "{{namespace}}", accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Mi}}}
      template: {spec: {schedulerName: none}}
- {wait: persistentvolumeclaims, until: "[?metadata.ownerReferences]"}
- {show: persistentvolumeclaims, fields: "[].metadata.{name: name, labels: labels, owners: ownerReferences}"}
- {show: pod/x-0, fields: "spec.volumes[?persistentVolumeClaim]"}
- {events: statefulset/x, reasons: [SuccessfulCreate]}
- delete: statefulset/x
- {wait: persistentvolumeclaim/data-x-0, until: Gone}
--- # Recorded
kubernetes: v1.37.2
digest: 69b1e9ba1288
outcomes:
  1 create StatefulSet: '201'
  2 wait persistentvolumeclaims: reached
  3 show persistentvolumeclaims:
  - labels:
      app: x
    name: data-x-0
    owners:
    - apiVersion: apps/v1
      blockOwnerDeletion: true
      controller: true
      kind: StatefulSet
      name: x
      uid: UID
  4 show pod/x-0:
  - name: data
    persistentVolumeClaim:
      claimName: data-x-0
  5 events statefulset/x:
  - 'Normal SuccessfulCreate: Create Claim data-x-0 Pod x-0 in StatefulSet x success'
  - 'Normal SuccessfulCreate: Create Pod x-0 in StatefulSet x successful'
  6 delete statefulset/x: '200'
  7 wait persistentvolumeclaim/data-x-0: reached
