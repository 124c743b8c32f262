# A pod that two disruption budgets select cannot be evicted, even if both would allow it.
# Report: https://github.com/kubernetes/kubernetes/issues/75957
- create: {kind: Pod, metadata: {labels: {app: web}}, spec: {containers: [{}]}}
- {wait: pod/p, until: Ready, seconds: 120}
- create: {kind: PodDisruptionBudget, metadata: {name: one}, spec: {minAvailable: 0, selector: {matchLabels: {app: web}}}}
- create: {kind: PodDisruptionBudget, metadata: {name: two}, spec: {minAvailable: 0, selector: {matchLabels: {app: web}}}}
- {wait: poddisruptionbudget/one, until: "status.disruptionsAllowed == `1`"}
- {wait: poddisruptionbudget/two, until: "status.disruptionsAllowed == `1`"}
- evict: pod/p
- {show: pod/p, fields: "{phase: status.phase, deleted: metadata.deletionTimestamp != `null`}"}
- delete: poddisruptionbudget/two
- {wait: poddisruptionbudget/two, until: Gone}
- evict: pod/p
- {wait: pod/p, until: Gone}
--- # Recorded
kubernetes: v1.37.2
digest: 038bc77f23a7
outcomes:
  1 create Pod: '201'
  2 wait pod/p: reached
  3 create PodDisruptionBudget: '201'
  4 create PodDisruptionBudget: '201'
  5 wait poddisruptionbudget/one: reached
  6 wait poddisruptionbudget/two: reached
  7 evict pod/p: 500 This pod has more than one PodDisruptionBudget, which the eviction subresource does not support.
  8 show pod/p:
    deleted: false
    phase: Running
  9 delete poddisruptionbudget/two: '200'
  10 wait poddisruptionbudget/two: reached
  11 evict pod/p: '201'
  12 wait pod/p: reached
