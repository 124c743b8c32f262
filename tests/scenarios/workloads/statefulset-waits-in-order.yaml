# An ordered StatefulSet neither creates the next pod nor replaces any while one is unready.
- create: {kind: StatefulSet, spec: {replicas: 3, template: {spec: {schedulerName: none}}}}
- {wait: pods, until: "length(@) == `1`"}
- {show: pods, fields: "[].[metadata.name, metadata.labels.v]"}
- patch: pod/x-0
  subresource: status
  with: {status: {phase: Running, conditions: [{type: Ready, status: "True", lastTransitionTime: "2020-01-01T00:00:00Z"}]}}
- {wait: pods, until: "length(@) == `2`"}
- {patch: statefulset/x, with: {spec: {template: {metadata: {labels: {v: "2"}}}}}}
- {wait: statefulset/x, until: "status.observedGeneration == `2`"}
- {show: pods, fields: "[].[metadata.name, metadata.labels.v]"}
- show: statefulset/x
- delete: pod/x-1
- {wait: "pods?v=2", until: "length(@) == `1`"}
- {show: pods, fields: "[].[metadata.name, metadata.labels.v]"}
--- # Recorded
kubernetes: v1.37.2
digest: da1897925473
outcomes:
  1 create StatefulSet: '201'
  2 wait pods: reached
  3 show pods:
  - - x-0
    - null
  4 patch pod/x-0: '200'
  5 wait pods: reached
  6 patch statefulset/x: '200'
  7 wait statefulset/x: reached
  8 show pods:
  - - x-0
    - null
  - - x-1
    - null
  9 show statefulset/x:
    availableReplicas: 1
    collisionCount: 0
    currentReplicas: 2
    currentRevision: x-HASH
    observedGeneration: 2
    readyReplicas: 1
    replicas: 2
    updateRevision: x-HASH
  10 delete pod/x-1: '200'
  11 wait pods?v=2: reached
  12 show pods:
  - - x-0
    - null
  - - x-1
    - '2'
