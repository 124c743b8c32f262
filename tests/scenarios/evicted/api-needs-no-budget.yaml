# Pending and finished pods are evicted whatever their budget says, if the preconditions hold.
- create:
    kind: Pod
    metadata: {name: pending, labels: {app: web}}
    spec:
      schedulingGates: [{name: example.com/hold}]
      containers: [{}]
- create:
    kind: Pod
    metadata: {name: done, labels: {app: web}}
    spec:
      schedulerName: nobody
      containers: [{}]
- patch: pod/done
  subresource: status
  with: {status: {phase: Succeeded}}
- create:
    kind: PodDisruptionBudget
    spec:
      selector: {matchLabels: {app: web}}
      minAvailable: 5
- {wait: poddisruptionbudget/x, until: "status.observedGeneration == metadata.generation && status.currentHealthy == `0`"}
- {evict: pod/pending, with: {preconditions: {uid: 00000000-0000-0000-0000-000000000000}}}
- evict: pod/pending
- evict: pod/done
- evict: pod/absent
- {wait: pods, until: "length(@) == `0`"}
--- # Recorded
kubernetes: v1.37.2
digest: f0620384b32e
outcomes:
  1 create Pod: '201'
  2 create Pod: '201'
  3 patch pod/done: '200'
  4 create PodDisruptionBudget: '201'
  5 wait poddisruptionbudget/x: reached
  6 evict pod/pending: '409 Operation cannot be fulfilled on Pod "pending": the UID in the precondition (UID) does not match the UID in record (UID). The object might have been deleted and then recreated'
  7 evict pod/pending: '201'
  8 evict pod/done: '201'
  9 evict pod/absent: 404 pods "absent" not found
  10 wait pods: reached
