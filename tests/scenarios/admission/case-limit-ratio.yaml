# A ratio of limit to request right at the bound is accepted, and a larger or missing one is not.
- create:
    kind: LimitRange
    spec:
      limits:
      - {type: Container, maxLimitRequestRatio: {cpu: 3}}
- sleep: 1
- create:
    kind: Pod
    metadata: {name: exact}
    spec:
      containers: [{resources: {requests: {cpu: 350m}, limits: {cpu: 1050m}}}]
  dryRun: true
- create:
    kind: Pod
    metadata: {name: above}
    spec:
      containers: [{resources: {requests: {cpu: 350m}, limits: {cpu: 1051m}}}]
  dryRun: true
- create:
    kind: Pod
    metadata: {name: unlimited}
    spec:
      containers: [{resources: {requests: {cpu: 350m}}}]
  dryRun: true
- create:
    kind: Pod
    metadata: {name: nothing}
    spec:
      containers: [{}]
  dryRun: true
--- # Recorded
kubernetes: v1.37.2
digest: 9dce11833029
outcomes:
  1 create LimitRange: '201'
  3 create Pod: '201'
  4 create Pod: '403 pods "above" is forbidden: cpu max limit to request ratio per Container is 3, but provided ratio is 3.002857'
  5 create Pod: '403 pods "unlimited" is forbidden: cpu max limit to request ratio per Container is 3, but no limit is specified or limit is 0'
  6 create Pod: '403 pods "nothing" is forbidden: cpu max limit to request ratio per Container is 3, but no request is specified or request is 0'
