# A StatefulSet replaces a pod that has failed or succeeded with one of the same name.
- create: {kind: StatefulSet, spec: {template: {spec: {schedulerName: none}}}}
- {wait: pods, until: "length(@) == `1`"}
- {patch: pod/x-0, with: {metadata: {labels: {marked: "yes"}}}}
- {patch: pod/x-0, subresource: status, with: {status: {phase: Failed}}}
- {wait: "pods?!marked", until: "length(@) == `1`"}
- {patch: pod/x-0, with: {metadata: {labels: {marked: "yes"}}}}
- {patch: pod/x-0, subresource: status, with: {status: {phase: Succeeded}}}
- {wait: "pods?!marked", until: "length(@) == `1`"}
- show: statefulset/x
- events: statefulset/x
--- # Recorded
kubernetes: v1.37.2
digest: b11e466c099d
outcomes:
  1 create StatefulSet: '201'
  2 wait pods: reached
  3 patch pod/x-0: '200'
  4 patch pod/x-0: '200'
  5 wait pods?!marked: reached
  6 patch pod/x-0: '200'
  7 patch pod/x-0: '200'
  8 wait pods?!marked: reached
  9 show statefulset/x:
    availableReplicas: 0
    collisionCount: 0
    currentReplicas: 1
    currentRevision: x-HASH
    observedGeneration: 1
    replicas: 1
    updateRevision: x-HASH
    updatedReplicas: 1
  10 events statefulset/x:
  - 'Normal SuccessfulCreate: Create Pod x-0 in StatefulSet x successful'
  - 'Normal SuccessfulDelete: Delete Pod x-0 in StatefulSet x successful'
