# A quota on limits refuses a pod whose init container has none, although its main container has them.
# Report: https://github.com/pegasystems/pega-helm-charts/issues/583
- create: {kind: ResourceQuota, spec: {hard: {limits.cpu: "1", limits.memory: 1Gi}}}
- {wait: resourcequota/x, until: status.used}
- sleep: 2
- create:
    kind: Pod
    spec:
      initContainers: [{run: "true"}]
      containers: [{resources: {limits: {cpu: 100m, memory: 64Mi}}}]
  dryRun: true
- create:
    kind: Pod
    spec:
      schedulerName: none
      initContainers: [{run: "true", resources: {limits: {cpu: 300m, memory: 32Mi}}}]
      containers: [{resources: {limits: {cpu: 100m, memory: 64Mi}}}]
- {wait: resourcequota/x, until: "status.used.\"limits.cpu\" != '0'"}
- show: resourcequota/x
--- # Recorded
kubernetes: v1.37.2
digest: bc91756eb123
outcomes:
  1 create ResourceQuota: '201'
  2 wait resourcequota/x: reached
  4 create Pod: '403 pods "p" is forbidden: failed quota: x: must specify limits.cpu for: i; limits.memory for: i'
  5 create Pod: '201'
  6 wait resourcequota/x: reached
  7 show resourcequota/x:
    hard:
      limits.cpu: '1'
      limits.memory: 1Gi
    used:
      limits.cpu: 300m
      limits.memory: 64Mi
