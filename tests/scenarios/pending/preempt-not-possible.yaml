# A pod preempts no pod of its own priority, none in vain, and none if its class says Never.
- create:
    kind: PriorityClass
    metadata: {name: "{{namespace}}-high"}
    value: 2
- create:
    kind: PriorityClass
    metadata: {name: "{{namespace}}-patient"}
    value: 2
    preemptionPolicy: Never
- node: a
  labels: {pool: test, zone: a}
- sleep: 1
- create:
    kind: Pod
    metadata: {name: low}
    spec:
      nodeSelector: {pool: test}
      containers: [{resources: {requests: {cpu: 1}}}]
- create:
    kind: Pod
    metadata: {name: high}
    spec:
      nodeSelector: {pool: test}
      priorityClassName: "{{namespace}}-high"
      containers: [{resources: {requests: {cpu: 3}}}]
- {wait: pods, until: PodScheduled}
- create:
    kind: Pod
    metadata: {name: equal}
    spec:
      nodeSelector: {pool: test}
      containers: [{resources: {requests: {cpu: 1}}}]
- {wait: pod/equal, until: Unschedulable}
- show: pod/equal
- create:
    kind: Pod
    metadata: {name: in-vain}
    spec:
      nodeSelector: {pool: test}
      priorityClassName: "{{namespace}}-high"
      containers: [{resources: {requests: {cpu: 2}}}]
- {wait: pod/in-vain, until: Unschedulable}
- show: pod/in-vain
- create:
    kind: Pod
    metadata: {name: patient}
    spec:
      nodeSelector: {pool: test}
      priorityClassName: "{{namespace}}-patient"
      containers: [{resources: {requests: {cpu: 1}}}]
- {wait: pod/patient, until: Unschedulable}
- show: pod/patient
- show: pods
  fields: "[metadata.name, metadata.deletionTimestamp != null]"
--- # Recorded
kubernetes: v1.37.2
digest: 27b2e95ca43b
outcomes:
  1 create PriorityClass: '201'
  2 create PriorityClass: '201'
  5 create Pod: '201'
  6 create Pod: '201'
  7 wait pods: reached
  8 create Pod: '201'
  9 wait pod/equal: reached
  10 show pod/equal:
    conditions:
    - 'PodScheduled=False Unschedulable: 0/2 nodes are available: 1 Insufficient cpu, 1 node(s) didn''t match Pod''s node affinity/selector. preemption: 0/2 nodes are available: 1 No preemption victims found for incoming pod, 1 Preemption is not helpful for scheduling.'
    phase: Pending
    qosClass: Burstable
  11 create Pod: '201'
  12 wait pod/in-vain: reached
  13 show pod/in-vain:
    conditions:
    - 'PodScheduled=False Unschedulable: 0/2 nodes are available: 1 Insufficient cpu, 1 node(s) didn''t match Pod''s node affinity/selector. preemption: 0/2 nodes are available: 1 Insufficient cpu, 1 Preemption is not helpful for scheduling.'
    phase: Pending
    qosClass: Burstable
  14 create Pod: '201'
  15 wait pod/patient: reached
  16 show pod/patient:
    conditions:
    - 'PodScheduled=False Unschedulable: 0/2 nodes are available: 1 Insufficient cpu, 1 node(s) didn''t match Pod''s node affinity/selector. preemption: not eligible due to preemptionPolicy=Never.'
    phase: Pending
    qosClass: Burstable
  17 show pods:
  - false
  - null
