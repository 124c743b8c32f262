# A running pod that is not ready may be evicted if the budget is met or always allows it.
- create:
    kind: Pod
    metadata: {name: ready, labels: {app: web}}
    spec:
      schedulerName: nobody
      containers: [{}]
- patch: pod/ready
  subresource: status
  with: {status: {phase: Running, conditions: [{type: Ready, status: "True"}]}}
- create:
    kind: Pod
    metadata: {name: first, labels: {app: web}}
    spec:
      schedulerName: nobody
      containers: [{}]
- patch: pod/first
  subresource: status
  with: {status: {phase: Running, conditions: [{type: Ready, status: "False"}]}}
- create:
    kind: Pod
    metadata: {name: second, labels: {app: web}}
    spec:
      schedulerName: nobody
      containers: [{}]
- patch: pod/second
  subresource: status
  with: {status: {phase: Running, conditions: [{type: Ready, status: "False"}]}}
- create:
    kind: PodDisruptionBudget
    spec:
      selector: {matchLabels: {app: web}}
      minAvailable: 1
- {wait: poddisruptionbudget/x, until: "status.observedGeneration == metadata.generation && status.currentHealthy == `1`"}
- evict: pod/first
- patch: poddisruptionbudget/x
  with: {spec: {minAvailable: 2}}
- {wait: poddisruptionbudget/x, until: "status.observedGeneration == metadata.generation && status.currentHealthy == `1`"}
- evict: pod/second
- patch: poddisruptionbudget/x
  with: {spec: {unhealthyPodEvictionPolicy: AlwaysAllow}}
- {wait: poddisruptionbudget/x, until: "status.observedGeneration == metadata.generation && status.currentHealthy == `1`"}
- evict: pod/second
- evict: pod/ready
- show: pods
  fields: "[].metadata.name"
--- # Recorded
kubernetes: v1.37.2
digest: bdb74f24ace3
outcomes:
  1 create Pod: '201'
  2 patch pod/ready: '200'
  3 create Pod: '201'
  4 patch pod/first: '200'
  5 create Pod: '201'
  6 patch pod/second: '200'
  7 create PodDisruptionBudget: '201'
  8 wait poddisruptionbudget/x: reached
  9 evict pod/first: '201'
  10 patch poddisruptionbudget/x: '200'
  11 wait poddisruptionbudget/x: reached
  12 evict pod/second: 429 Cannot evict pod as it would violate the pod's disruption budget.
  13 patch poddisruptionbudget/x: '200'
  14 wait poddisruptionbudget/x: reached
  15 evict pod/second: '201'
  16 evict pod/ready: 429 Cannot evict pod as it would violate the pod's disruption budget.
  17 show pods:
  - ready
