# A LimitRange's default limit makes a pod invalid that requests more and names no limit, though the range has no maximum.
# Report: https://github.com/kubernetes/kubernetes/issues/51430
- create:
    kind: LimitRange
    spec:
      limits: [{type: Container, default: {memory: 200Mi}, defaultRequest: {memory: 100Mi}}]
- sleep: 2
- create: {kind: Pod, spec: {containers: [{resources: {requests: {memory: 300Mi}}}]}}
  dryRun: true
- create:
    kind: Pod
    spec:
      schedulerName: none
      containers:
      - {}
      - resources: {limits: {memory: 300Mi}}
      - resources: {requests: {memory: 150Mi}}
- {show: pod/p, fields: "{resources: spec.containers[].resources, note: metadata.annotations.\"kubernetes.io/limit-ranger\"}"}
--- # Recorded
kubernetes: v1.37.2
digest: 911993edd95f
outcomes:
  1 create LimitRange: '201'
  3 create Pod: 422 spec.containers[0].resources.requests
  4 create Pod: '201'
  5 show pod/p:
    note: 'LimitRanger plugin set: memory request for container c; memory limit for container c; memory limit for container c3'
    resources:
    - limits:
        memory: 200Mi
      requests:
        memory: 100Mi
    - limits:
        memory: 300Mi
      requests:
        memory: 300Mi
    - limits:
        memory: 200Mi
      requests:
        memory: 150Mi
