# A quota on compute wants amounts from every container, and counts sidecars and the largest init container.
- create:
    kind: ResourceQuota
    metadata: {name: q}
    spec:
      hard: {requests.cpu: 1, limits.memory: 1Gi}
- {wait: resourcequota/q, until: 'status.used."requests.cpu"'}
- sleep: 1
- create:
    kind: Pod
    metadata: {name: silent}
    spec:
      initContainers: [{name: setup}]
      containers: [{name: web}, {name: log}]
  dryRun: true
- create:
    kind: Pod
    metadata: {name: p}
    spec:
      schedulingGates: [{name: example.com/hold}]
      initContainers:
      - {restartPolicy: Always, resources: {requests: {cpu: 100m}, limits: {memory: 64Mi}}}
      - {resources: {requests: {cpu: 500m}, limits: {memory: 64Mi}}}
      containers: [{resources: {requests: {cpu: 200m}, limits: {memory: 256Mi}}}]
- show: resourcequota/q
  fields: status.used
- create:
    kind: Pod
    metadata: {name: large}
    spec:
      containers: [{resources: {requests: {cpu: 401m}, limits: {memory: 1Gi}}}]
  dryRun: true
- create:
    kind: Pod
    metadata: {name: exact}
    spec:
      containers: [{resources: {requests: {cpu: 400m}, limits: {memory: 704Mi}}}]
  dryRun: true
- show: resourcequota/q
  fields: status.used
--- # Recorded
kubernetes: v1.37.2
digest: 0fb440ca6a5b
outcomes:
  1 create ResourceQuota: '201'
  2 wait resourcequota/q: reached
  4 create Pod: '403 pods "silent" is forbidden: failed quota: q: must specify limits.memory for: log,setup,web; requests.cpu for: log,setup,web'
  5 create Pod: '201'
  6 show resourcequota/q:
    limits.memory: 320Mi
    requests.cpu: 600m
  7 create Pod: '403 pods "large" is forbidden: exceeded quota: q, requested: limits.memory=1Gi,requests.cpu=401m, used: limits.memory=320Mi,requests.cpu=600m, limited: limits.memory=1Gi,requests.cpu=1'
  8 create Pod: '201'
  9 show resourcequota/q:
    limits.memory: 320Mi
    requests.cpu: 600m
