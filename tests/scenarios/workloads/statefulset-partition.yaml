# The partition counts from the first ordinal, and a pod below it is recreated from the old revision.
- create:
    kind: StatefulSet
    spec:
      replicas: 2
      ordinals: {start: 5}
      podManagementPolicy: Parallel
      updateStrategy: {rollingUpdate: {partition: 1}}
      template: {spec: {schedulerName: none}}
- {wait: pods, until: "length(@) == `2`"}
- patch: pod/x-5
  subresource: status
  with: &ready {status: {phase: Running, conditions: [{type: Ready, status: "True", lastTransitionTime: "2020-01-01T00:00:00Z"}]}}
- {patch: pod/x-6, subresource: status, with: *ready}
- {wait: statefulset/x, until: "status.availableReplicas == `2`"}
- {patch: statefulset/x, with: {spec: {template: {metadata: {labels: {v: "2"}}}}}}
- {wait: "pods?v=2", until: "length(@) == `1`"}
- {patch: pod/x-6, subresource: status, with: *ready}
- delete: pod/x-5
- {wait: pods, until: "length(@) == `2`"}
- {show: pods, fields: "[].[metadata.name, metadata.labels.v]"}
- show: statefulset/x
--- # Recorded
kubernetes: v1.37.2
digest: b1e981e40d00
outcomes:
  1 create StatefulSet: '201'
  2 wait pods: reached
  3 patch pod/x-5: '200'
  4 patch pod/x-6: '200'
  5 wait statefulset/x: reached
  6 patch statefulset/x: '200'
  7 wait pods?v=2: reached
  8 patch pod/x-6: '200'
  9 delete pod/x-5: '200'
  10 wait pods: reached
  11 show pods:
  - - x-5
    - null
  - - x-6
    - '2'
  12 show statefulset/x:
    availableReplicas: 1
    collisionCount: 0
    currentReplicas: 1
    currentRevision: x-HASH
    observedGeneration: 2
    readyReplicas: 1
    replicas: 2
    updateRevision: x-HASH
    updatedReplicas: 1
