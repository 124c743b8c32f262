# Requests of the pod as a whole satisfy a quota on requests, and are charged.
- create:
    kind: ResourceQuota
    metadata: {name: q}
    spec:
      hard: {requests.cpu: 1}
- {wait: resourcequota/q, until: 'status.used."requests.cpu"'}
- sleep: 1
- create:
    kind: Pod
    metadata: {name: p}
    spec:
      schedulingGates: [{name: example.com/hold}]
      resources: {requests: {cpu: 10m}}
      containers: [{}]
- show: resourcequota/q
  fields: status.used
- create:
    kind: Pod
    metadata: {name: large}
    spec:
      resources: {requests: {cpu: 1}}
      containers: [{}]
  dryRun: true
--- # Recorded
kubernetes: v1.37.2
digest: 99cf14000af5
outcomes:
  1 create ResourceQuota: '201'
  2 wait resourcequota/q: reached
  4 create Pod: '201'
  5 show resourcequota/q:
    requests.cpu: 10m
  6 create Pod: '403 pods "large" is forbidden: exceeded quota: q, requested: requests.cpu=1, used: requests.cpu=10m, limited: requests.cpu=1'
