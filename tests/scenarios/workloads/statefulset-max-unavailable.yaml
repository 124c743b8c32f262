# A Parallel StatefulSet replaces as many ready pods at a time as maxUnavailable allows, the highest first.
- create:
    kind: StatefulSet
    spec:
      replicas: 3
      podManagementPolicy: Parallel
      updateStrategy: {rollingUpdate: {maxUnavailable: 2}}
      template: {spec: {schedulerName: none}}
- {wait: pods, until: "length(@) == `3`"}
- patch: pod/x-0
  subresource: status
  with: &ready {status: {phase: Running, conditions: [{type: Ready, status: "True", lastTransitionTime: "2020-01-01T00:00:00Z"}]}}
- {patch: pod/x-1, subresource: status, with: *ready}
- {patch: pod/x-2, subresource: status, with: *ready}
- {wait: statefulset/x, until: "status.availableReplicas == `3`"}
- {patch: statefulset/x, with: {spec: {template: {metadata: {labels: {v: "2"}}}}}}
- {wait: "pods?v=2", until: "length(@) == `2`"}
- {show: pods, fields: "[].[metadata.name, metadata.labels.v]"}
- show: statefulset/x
- {patch: pod/x-2, subresource: status, with: *ready}
- {wait: "pods?v=2", until: "length(@) == `3`"}
--- # Recorded
kubernetes: v1.37.2
digest: 32a9cd858e4c
outcomes:
  1 create StatefulSet: '201'
  2 wait pods: reached
  3 patch pod/x-0: '200'
  4 patch pod/x-1: '200'
  5 patch pod/x-2: '200'
  6 wait statefulset/x: reached
  7 patch statefulset/x: '200'
  8 wait pods?v=2: reached
  9 show pods:
  - - x-0
    - null
  - - x-1
    - '2'
  - - x-2
    - '2'
  10 show statefulset/x:
    availableReplicas: 1
    collisionCount: 0
    currentReplicas: 1
    currentRevision: x-HASH
    observedGeneration: 2
    readyReplicas: 1
    replicas: 3
    updateRevision: x-HASH
    updatedReplicas: 2
  11 patch pod/x-2: '200'
  12 wait pods?v=2: reached
