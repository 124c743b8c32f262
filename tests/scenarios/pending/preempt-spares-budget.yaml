# Preemption takes a more important pod to spare a disruption budget, but breaks the budget if nothing else helps.
- create:
    kind: PriorityClass
    metadata: {name: "{{namespace}}-middle"}
    value: 1
- create:
    kind: PriorityClass
    metadata: {name: "{{namespace}}-high"}
    value: 2
- node: a
  labels: {pool: test, zone: a}
- node: b
  labels: {pool: test, zone: b}
- sleep: 1
- create:
    kind: Pod
    metadata: {name: guarded, labels: {app: web}}
    spec:
      nodeSelector: {zone: a}
      containers: [{resources: {requests: {cpu: 4}}}]
- {wait: pod/guarded, until: PodScheduled}
- create:
    kind: Pod
    metadata: {name: middle}
    spec:
      nodeSelector: {zone: b}
      priorityClassName: "{{namespace}}-middle"
      containers: [{resources: {requests: {cpu: 4}}}]
- {wait: pod/middle, until: PodScheduled}
- patch: pod/guarded
  subresource: status
  with: {status: {phase: Running, conditions: [{type: Ready, status: "True"}]}}
- create:
    kind: PodDisruptionBudget
    spec:
      selector: {matchLabels: {app: web}}
      minAvailable: 1
- {wait: poddisruptionbudget/x, until: "status.observedGeneration == metadata.generation && status.currentHealthy == `1`"}
- sleep: 1
- create:
    kind: Pod
    metadata: {name: first}
    spec:
      nodeSelector: {pool: test}
      priorityClassName: "{{namespace}}-high"
      containers: [{resources: {requests: {cpu: 4}}}]
- {wait: pod/middle, until: metadata.deletionTimestamp}
- show: pods
  fields: "[metadata.name, metadata.deletionTimestamp != null]"
- {delete: pod/middle, with: {gracePeriodSeconds: 0}}
- {wait: pod/first, until: PodScheduled}
- show: pod/first
  fields: spec.nodeName
- create:
    kind: Pod
    metadata: {name: second}
    spec:
      nodeSelector: {pool: test}
      priorityClassName: "{{namespace}}-high"
      containers: [{resources: {requests: {cpu: 4}}}]
- {wait: pod/guarded, until: metadata.deletionTimestamp}
- show: pod/guarded
  fields: "status.conditions[?type == 'DisruptionTarget'].[status, reason, message]"
--- # Recorded
kubernetes: v1.37.2
digest: f30b0509d760
outcomes:
  1 create PriorityClass: '201'
  2 create PriorityClass: '201'
  6 create Pod: '201'
  7 wait pod/guarded: reached
  8 create Pod: '201'
  9 wait pod/middle: reached
  10 patch pod/guarded: '200'
  11 create PodDisruptionBudget: '201'
  12 wait poddisruptionbudget/x: reached
  14 create Pod: '201'
  15 wait pod/middle: reached
  16 show pods:
  - false
  - null
  17 delete pod/middle: '200'
  18 wait pod/first: reached
  19 show pod/first: b
  20 create Pod: '201'
  21 wait pod/guarded: reached
  22 show pod/guarded:
  - - 'True'
    - PreemptionByScheduler
    - 'default-scheduler: preempting to accommodate a higher priority pod'
