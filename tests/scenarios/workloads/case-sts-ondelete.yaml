# With OnDelete a StatefulSet keeps its pod, and currentRevision advances once the pod is deleted and its successor is ready.
- create: {kind: StatefulSet, spec: {updateStrategy: {type: OnDelete}}}
- {wait: statefulset/x, until: "status.availableReplicas == `1`"}
- {patch: statefulset/x, with: {spec: {template: {metadata: {labels: {v: "2"}}}}}}
- {wait: statefulset/x, until: "status.observedGeneration == `2`"}
- {show: pods, fields: "[].[metadata.name, metadata.labels.v]"}
- delete: pod/x-0
- {wait: statefulset/x, until: status.currentRevision == status.updateRevision, seconds: 120}
- {show: pods, fields: "[].[metadata.name, metadata.labels.v]"}
- show: statefulset/x
--- # Recorded
kubernetes: v1.37.2
digest: a0303fde0056
outcomes:
  1 create StatefulSet: '201'
  2 wait statefulset/x: reached
  3 patch statefulset/x: '200'
  4 wait statefulset/x: reached
  5 show pods:
  - - x-0
    - null
  6 delete pod/x-0: '200'
  7 wait statefulset/x: reached
  8 show pods:
  - - x-0
    - '2'
  9 show statefulset/x:
    availableReplicas: 1
    collisionCount: 0
    currentReplicas: 1
    currentRevision: x-HASH
    observedGeneration: 2
    readyReplicas: 1
    replicas: 1
    updateRevision: x-HASH
    updatedReplicas: 1
