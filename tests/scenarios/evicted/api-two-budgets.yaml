# A running pod under two budgets cannot be evicted, and an empty selector covers every pod.
- create:
    kind: Pod
    metadata: {name: p, labels: {app: web}}
    spec:
      schedulerName: nobody
      containers: [{}]
- patch: pod/p
  subresource: status
  with: {status: {phase: Running, conditions: [{type: Ready, status: "True"}]}}
- create:
    kind: PodDisruptionBudget
    metadata: {name: web}
    spec:
      selector: {matchLabels: {app: web}}
      minAvailable: 0
- create:
    kind: PodDisruptionBudget
    metadata: {name: all}
    spec:
      selector: {}
      minAvailable: 0
- {wait: poddisruptionbudget/web, until: "status.observedGeneration == metadata.generation && status.currentHealthy == `1`"}
- evict: pod/p
- delete: poddisruptionbudget/all
- evict: pod/p
- {wait: pod/p, until: Gone}
--- # Recorded
kubernetes: v1.37.2
digest: 6e383362a497
outcomes:
  1 create Pod: '201'
  2 patch pod/p: '200'
  3 create PodDisruptionBudget: '201'
  4 create PodDisruptionBudget: '201'
  5 wait poddisruptionbudget/web: reached
  6 evict pod/p: 500 This pod has more than one PodDisruptionBudget, which the eviction subresource does not support.
  7 delete poddisruptionbudget/all: '200'
  8 evict pod/p: '201'
  9 wait pod/p: reached
