# Pods that one quota refuses use up nothing of another.
- create:
    kind: ResourceQuota
    metadata: {name: a-count}
    spec:
      hard: {pods: 2}
- {wait: resourcequota/a-count, until: 'status.used."pods"'}
- create:
    kind: ResourceQuota
    metadata: {name: b-compute}
    spec:
      hard: {requests.cpu: 1}
- {wait: resourcequota/b-compute, until: 'status.used."requests.cpu"'}
- sleep: 1
- create:
    kind: Pod
    metadata: {name: first}
    spec:
      schedulingGates: [{name: example.com/hold}]
      containers: [{}]
- create:
    kind: Pod
    metadata: {name: second}
    spec:
      schedulingGates: [{name: example.com/hold}]
      containers: [{}]
- show: resourcequota/a-count
  fields: status.used
- create:
    kind: Pod
    metadata: {name: valid}
    spec:
      schedulingGates: [{name: example.com/hold}]
      containers: [{resources: {requests: {cpu: 10m}}}]
- show: resourcequota/a-count
  fields: status.used
- show: resourcequota/b-compute
  fields: status.used
--- # Recorded
kubernetes: v1.37.2
digest: 760a7fea1289
outcomes:
  1 create ResourceQuota: '201'
  2 wait resourcequota/a-count: reached
  3 create ResourceQuota: '201'
  4 wait resourcequota/b-compute: reached
  6 create Pod: '403 pods "first" is forbidden: failed quota: b-compute: must specify requests.cpu for: c'
  7 create Pod: '403 pods "second" is forbidden: failed quota: b-compute: must specify requests.cpu for: c'
  8 show resourcequota/a-count:
    pods: '0'
  9 create Pod: '201'
  10 show resourcequota/a-count:
    pods: '1'
  11 show resourcequota/b-compute:
    requests.cpu: 10m
