# A pod that has ended frees `pods` but not `count/pods`, and a deleted one frees both.
- create:
    kind: ResourceQuota
    metadata: {name: q}
    spec:
      hard: {pods: 1, count/pods: 2}
- {wait: resourcequota/q, until: 'status.used."pods"'}
- sleep: 1
- create:
    kind: Pod
    metadata: {name: first}
    spec:
      schedulerName: nobody
      containers: [{}]
- create:
    kind: Pod
    metadata: {name: refused}
    spec:
      containers: [{}]
  dryRun: true
- patch: pod/first
  subresource: status
  with: {status: {phase: Succeeded}}
- {wait: resourcequota/q, until: "status.used.pods == '0'"}
- show: resourcequota/q
  fields: status.used
- delete: pod/first
- {wait: resourcequota/q, until: 'status.used."count/pods" == ''0'''}
- sleep: 1
- create:
    kind: Pod
    metadata: {name: accepted}
    spec:
      containers: [{}]
  dryRun: true
--- # Recorded
kubernetes: v1.37.2
digest: a252772addc6
outcomes:
  1 create ResourceQuota: '201'
  2 wait resourcequota/q: reached
  4 create Pod: '201'
  5 create Pod: '403 pods "refused" is forbidden: exceeded quota: q, requested: pods=1, used: pods=1, limited: pods=1'
  6 patch pod/first: '200'
  7 wait resourcequota/q: reached
  8 show resourcequota/q:
    count/pods: '1'
    pods: '0'
  9 delete pod/first: '200'
  10 wait resourcequota/q: reached
  12 create Pod: '201'
