# A gated pod is not scheduled until its last gate is removed, and may only narrow its nodes meanwhile.
- node: a
  labels: {pool: test, zone: a}
- node: b
  labels: {pool: test, zone: b}
- sleep: 1
- create:
    kind: Pod
    metadata: {name: p}
    spec:
      nodeSelector: {pool: test}
      schedulingGates: [{name: example.com/one}, {name: example.com/two}]
      containers: [{}]
- show: pod/p
- patch: pod/p
  with: [{op: add, path: /spec/schedulingGates/-, value: {name: example.com/three}}]
- patch: pod/p
  with: {spec: {nodeSelector: {pool: other}}}
- patch: pod/p
  with: {spec: {nodeSelector: {zone: b}}}
- patch: pod/p
  with: [{op: remove, path: /spec/schedulingGates/0}]
- show: pod/p
- patch: pod/p
  with: [{op: remove, path: /spec/schedulingGates}]
- {wait: pod/p, until: PodScheduled}
- show: pod/p
  fields: spec.nodeName
- events: pod/p
  reasons: [FailedScheduling, Scheduled]
--- # Recorded
kubernetes: v1.37.2
digest: 706a8347fa18
outcomes:
  4 create Pod: '201'
  5 show pod/p:
    conditions:
    - 'PodScheduled=False SchedulingGated: Scheduling is blocked due to non-empty scheduling gates'
    phase: Pending
    qosClass: BestEffort
  6 patch pod/p: 422 spec.schedulingGates[2].name
  7 patch pod/p: 422 spec.nodeSelector
  8 patch pod/p: '200'
  9 patch pod/p: '200'
  10 show pod/p:
    conditions:
    - 'PodScheduled=False SchedulingGated: Scheduling is blocked due to non-empty scheduling gates'
    phase: Pending
    qosClass: BestEffort
  11 patch pod/p: '200'
  12 wait pod/p: reached
  13 show pod/p: b
  14 events pod/p:
  - 'Normal Scheduled: Successfully assigned gates-removed/p to b'
