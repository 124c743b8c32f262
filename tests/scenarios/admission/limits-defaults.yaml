# A LimitRange fills in what containers leave out, and a default limit below a request makes the pod invalid.
- create:
    kind: LimitRange
    spec:
      limits:
      - {type: Container, default: {cpu: 200m}, defaultRequest: {cpu: 100m}, max: {memory: 64Mi}}
- sleep: 1
- create:
    kind: Pod
    metadata: {name: p}
    spec:
      schedulingGates: [{name: example.com/hold}]
      initContainers: [{}]
      containers: [{}, {resources: {limits: {cpu: 300m}}}]
- show: pod/p
  fields: "[spec.initContainers[].resources, spec.containers[].resources, metadata.annotations, status.qosClass]"
- create:
    kind: Pod
    metadata: {name: greedy}
    spec:
      containers: [{resources: {requests: {cpu: 500m}}}]
  dryRun: true
- create:
    kind: Pod
    metadata: {name: whole}
    spec:
      resources: {limits: {cpu: 100m}}
      containers: [{}]
  dryRun: true
--- # Recorded
kubernetes: v1.37.2
digest: b35c20ff3f5b
outcomes:
  1 create LimitRange: '201'
  3 create Pod: '201'
  4 show pod/p:
  - - limits:
        cpu: 200m
        memory: 64Mi
      requests:
        cpu: 100m
        memory: 64Mi
  - - limits:
        cpu: 200m
        memory: 64Mi
      requests:
        cpu: 100m
        memory: 64Mi
    - limits:
        cpu: 300m
        memory: 64Mi
      requests:
        cpu: 300m
        memory: 64Mi
  - kubernetes.io/limit-ranger: 'LimitRanger plugin set: cpu, memory request for container c; cpu, memory limit for container c; memory request for container c2; memory limit for container c2; cpu, memory request for init container i; cpu, memory limit for init container i'
  - Burstable
  5 create Pod: 422 spec.containers[0].resources.requests
  6 create Pod: 422 spec.resources.containers[0][cpu].limits
