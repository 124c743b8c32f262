# A ReplicaSet without a Deployment deletes the pod that has restarted, not one of two that share a node.
- node: a
- node: b
- create: {kind: Pod, metadata: {name: one, labels: {app: x}}, spec: {nodeName: a}}
- create: {kind: Pod, metadata: {name: two, labels: {app: x}}, spec: {nodeName: a}}
- create: {kind: Pod, metadata: {name: restarted, labels: {app: x}}, spec: {nodeName: b}}
- patch: pod/one
  subresource: status
  with: &ready {status: {phase: Running, conditions: [{type: Ready, status: "True", lastTransitionTime: "2020-01-01T00:00:00Z"}]}}
- {patch: pod/two, subresource: status, with: *ready}
- {patch: pod/restarted, subresource: status, with: *ready}
- patch: pod/restarted
  subresource: status
  with: {status: {containerStatuses: [{name: c, image: "balsa/busybox:1", imageID: "", ready: true, restartCount: 3}]}}
- sleep: 1
- create: {kind: ReplicaSet, spec: {replicas: 3, template: {spec: {schedulerName: none}}}}
- {wait: replicaset/x, until: "status.readyReplicas == `3`"}
- {patch: replicaset/x, with: {spec: {replicas: 2}}}
- {wait: pods, until: "[?metadata.deletionTimestamp]"}
- {show: pods, fields: "[?metadata.deletionTimestamp].metadata.name"}
--- # Recorded
kubernetes: v1.37.2
digest: d6eb4e375358
outcomes:
  3 create Pod: '201'
  4 create Pod: '201'
  5 create Pod: '201'
  6 patch pod/one: '200'
  7 patch pod/two: '200'
  8 patch pod/restarted: '200'
  9 patch pod/restarted: '200'
  11 create ReplicaSet: '201'
  12 wait replicaset/x: reached
  13 patch replicaset/x: '200'
  14 wait pods: reached
  15 show pods:
  - restarted
