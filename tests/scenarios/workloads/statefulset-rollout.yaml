# A StatefulSet names its pods, replaces them with those of a new revision, and removes the highest.
- create: {kind: StatefulSet, spec: {replicas: 2, serviceName: web}}
- {wait: statefulset/x, until: "status.availableReplicas == `2`", seconds: 120}
- {patch: statefulset/x, with: {spec: {template: {metadata: {labels: {v: "2"}}}}}}
- wait: statefulset/x
  until: "status.observedGeneration == `2` && status.currentRevision == status.updateRevision && status.availableReplicas == `2`"
  seconds: 180
- {patch: statefulset/x, with: {spec: {replicas: 1}}}
- {wait: pod/x-1, until: Gone}
- show: statefulset/x
- show: pods
  fields: "[].metadata.{name: name, labels: labels, annotations: annotations, finalizers: finalizers, owners: ownerReferences}"
- {show: pod/x-0, fields: "spec.[hostname, subdomain]"}
- show: controllerrevisions
  fields: >-
    [].{name: metadata.name, labels: metadata.labels, annotations: metadata.annotations, owners: metadata.ownerReferences,
    revision: revision}
- events: statefulset/x
- {wait: events, until: "[?source.component == 'statefulset-controller' && reportingComponent == source.component]"}
--- # Recorded
kubernetes: v1.37.2
digest: 64d67a0bc137
outcomes:
  1 create StatefulSet: '201'
  2 wait statefulset/x: reached
  3 patch statefulset/x: '200'
  4 wait statefulset/x: reached
  5 patch statefulset/x: '200'
  6 wait pod/x-1: reached
  7 show statefulset/x:
    availableReplicas: 1
    collisionCount: 0
    currentReplicas: 1
    currentRevision: x-HASH
    observedGeneration: 3
    readyReplicas: 1
    replicas: 1
    updateRevision: x-HASH
    updatedReplicas: 1
  8 show pods:
  - annotations: null
    finalizers: null
    labels:
      app: x
      apps.kubernetes.io/pod-index: '0'
      controller-revision-hash: x-HASH
      statefulset.kubernetes.io/pod-name: x-0
      v: '2'
    name: x-0
    owners:
    - apiVersion: apps/v1
      blockOwnerDeletion: true
      controller: true
      kind: StatefulSet
      name: x
      uid: UID
  9 show pod/x-0:
  - x-0
  - web
  10 show controllerrevisions:
  - annotations: null
    labels:
      app: x
      controller.kubernetes.io/hash: HASH
      v: '2'
    name: x-HASH
    owners:
    - apiVersion: apps/v1
      blockOwnerDeletion: true
      controller: true
      kind: StatefulSet
      name: x
      uid: UID
    revision: 2
  - annotations: null
    labels:
      app: x
      controller.kubernetes.io/hash: HASH
    name: x-HASH
    owners:
    - apiVersion: apps/v1
      blockOwnerDeletion: true
      controller: true
      kind: StatefulSet
      name: x
      uid: UID
    revision: 1
  11 events statefulset/x:
  - 'Normal SuccessfulCreate: Create Pod x-0 in StatefulSet x successful'
  - 'Normal SuccessfulCreate: Create Pod x-1 in StatefulSet x successful'
  - 'Normal SuccessfulDelete: Delete Pod x-0 in StatefulSet x successful'
  - 'Normal SuccessfulDelete: Delete Pod x-1 in StatefulSet x successful'
  12 wait events: reached
