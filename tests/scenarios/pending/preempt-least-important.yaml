# A pod preempts as few and as unimportant pods as it needs, and their place is kept for it.
- create:
    kind: PriorityClass
    metadata: {name: "{{namespace}}-low"}
    value: 1
- create:
    kind: PriorityClass
    metadata: {name: "{{namespace}}-middle"}
    value: 2
- create:
    kind: PriorityClass
    metadata: {name: "{{namespace}}-high"}
    value: 3
- node: a
  labels: {pool: test, zone: a}
- sleep: 1
- create:
    kind: Pod
    metadata: {name: low}
    spec:
      nodeSelector: {pool: test}
      priorityClassName: "{{namespace}}-low"
      containers: [{resources: {requests: {cpu: 2}}}]
- create:
    kind: Pod
    metadata: {name: middle}
    spec:
      nodeSelector: {pool: test}
      priorityClassName: "{{namespace}}-middle"
      containers: [{resources: {requests: {cpu: 1}}}]
- {wait: pods, until: PodScheduled}
- create:
    kind: Pod
    metadata: {name: p}
    spec:
      nodeSelector: {pool: test}
      priorityClassName: "{{namespace}}-high"
      containers: [{resources: {requests: {cpu: 3}}}]
- {wait: pod/low, until: metadata.deletionTimestamp}
- {wait: events, until: "[?reason == 'FailedScheduling' && contains(message, 'placement for pod on node a, preempting 1 victims')]"}
- show: pod/low
  fields: "status.conditions[?type == 'DisruptionTarget'].[status, reason, message]"
- events: pod/low
  reasons: [Preempted]
- show: pod/p
  fields: status.nominatedNodeName
- show: pods
  fields: "[metadata.name, metadata.deletionTimestamp != null]"
- create:
    kind: Pod
    metadata: {name: small}
    spec:
      nodeSelector: {pool: test}
      containers: [{resources: {requests: {cpu: 1}}}]
- {wait: pod/small, until: Unschedulable}
- show: pod/small
- {delete: pod/low, with: {gracePeriodSeconds: 0}}
- {wait: pod/p, until: PodScheduled}
- show: pod/p
  fields: spec.nodeName
- show: pod/p
  fields: status.nominatedNodeName
--- # Recorded
kubernetes: v1.37.2
digest: 5e35d04a71fa
outcomes:
  1 create PriorityClass: '201'
  2 create PriorityClass: '201'
  3 create PriorityClass: '201'
  6 create Pod: '201'
  7 create Pod: '201'
  8 wait pods: reached
  9 create Pod: '201'
  10 wait pod/low: reached
  11 wait events: reached
  12 show pod/low:
  - - 'True'
    - PreemptionByScheduler
    - 'default-scheduler: preempting to accommodate a higher priority pod'
  13 events pod/low:
  - 'Normal Preempted: Preempted by pod UID on node a'
  14 show pod/p: a
  15 show pods:
  - false
  - null
  16 create Pod: '201'
  17 wait pod/small: reached
  18 show pod/small:
    conditions:
    - 'PodScheduled=False Unschedulable: 0/2 nodes are available: 1 Insufficient cpu, 1 node(s) didn''t match Pod''s node affinity/selector. preemption: 0/2 nodes are available: 1 No preemption victims found for incoming pod, 1 Preemption is not helpful for scheduling.'
    phase: Pending
    qosClass: Burstable
  19 delete pod/low: '200'
  20 wait pod/p: reached
  21 show pod/p: a
  22 show pod/p: null
