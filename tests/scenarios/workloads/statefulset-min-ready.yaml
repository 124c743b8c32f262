# An ordered StatefulSet makes its next pod only when the last has been ready for minReadySeconds.
- create: {kind: StatefulSet, spec: {replicas: 2, minReadySeconds: 2000000000, template: {spec: {schedulerName: none}}}}
- {wait: pod/x-0, until: Pending}
- patch: pod/x-0
  subresource: status
  with: {status: {phase: Running, conditions: [{type: Ready, status: "True", lastTransitionTime: "2020-01-01T00:00:00Z"}]}}
- {wait: statefulset/x, until: "status.readyReplicas == `1`"}
- {show: statefulset/x, fields: &numbers "status.[replicas, readyReplicas, availableReplicas]"}
- {patch: statefulset/x, with: {spec: {minReadySeconds: 60}}}
- {wait: pod/x-1, until: Pending}
- {show: statefulset/x, fields: *numbers}
--- # Recorded
kubernetes: v1.37.2
digest: f7b8050b7e92
outcomes:
  1 create StatefulSet: '201'
  2 wait pod/x-0: reached
  3 patch pod/x-0: '200'
  4 wait statefulset/x: reached
  5 show statefulset/x:
  - 1
  - 1
  - 0
  6 patch statefulset/x: '200'
  7 wait pod/x-1: reached
  8 show statefulset/x:
  - 2
  - 1
  - 1
