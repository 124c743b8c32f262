# An eviction marks and deletes a running pod, and the next one is refused when the budget is used up.
- create:
    kind: Pod
    metadata: {name: first, labels: {app: web}, finalizers: [example.com/hold]}
    spec:
      containers: [{}]
- create:
    kind: Pod
    metadata: {name: second, labels: {app: web}}
    spec:
      containers: [{}]
- create:
    kind: PodDisruptionBudget
    spec:
      selector: {matchLabels: {app: web}}
      minAvailable: 1
- {wait: pods, until: Ready}
- {wait: poddisruptionbudget/x, until: "status.observedGeneration == metadata.generation && status.currentHealthy == `2`"}
- {evict: pod/first, with: {dryRun: [All]}}
- evict: pod/first
- evict: pod/second
- show: pod/first
  fields: "status.conditions[?type == 'DisruptionTarget'].[status, reason, message]"
- {wait: poddisruptionbudget/x, until: "status.observedGeneration == metadata.generation && status.currentHealthy == `1`"}
- show: poddisruptionbudget/x
  fields: "status.[disruptionsAllowed, desiredHealthy, expectedPods, conditions[].[type, status, reason]]"
- evict: pod/first
- patch: pod/first
  with: [{op: remove, path: /metadata/finalizers}]
- {wait: pod/first, until: Gone}
--- # Recorded
kubernetes: v1.37.2
digest: 72a2f44a957c
outcomes:
  1 create Pod: '201'
  2 create Pod: '201'
  3 create PodDisruptionBudget: '201'
  4 wait pods: reached
  5 wait poddisruptionbudget/x: reached
  6 evict pod/first: '201'
  7 evict pod/first: '201'
  8 evict pod/second: 429 Cannot evict pod as it would violate the pod's disruption budget.
  9 show pod/first:
  - - 'True'
    - EvictionByEvictionAPI
    - 'Eviction API: evicting'
  10 wait poddisruptionbudget/x: reached
  11 show poddisruptionbudget/x:
  - 0
  - 1
  - 2
  - - - DisruptionAllowed
      - 'False'
      - InsufficientPods
  12 evict pod/first: '201'
  13 patch pod/first: '200'
  14 wait pod/first: reached
