# A LimitRange bounds each container, the pod with its sidecars, and claims.
- create:
    kind: LimitRange
    spec:
      limits:
      - {type: Container, min: {cpu: 50m}}
      - {type: Pod, max: {memory: 100Mi}}
      - {type: PersistentVolumeClaim, min: {storage: 1Gi}, max: {storage: 2Gi}}
- sleep: 1
- create:
    kind: Pod
    metadata: {name: small}
    spec:
      containers: [{resources: {requests: {cpu: 10m}, limits: {memory: 50Mi}}}]
  dryRun: true
- create:
    kind: Pod
    metadata: {name: unlimited}
    spec:
      containers: [{}]
  dryRun: true
- create:
    kind: Pod
    metadata: {name: sidecar}
    spec:
      initContainers: [{restartPolicy: Always, resources: {limits: {memory: 60Mi}}}]
      containers: [{resources: {limits: {memory: 60Mi}}}]
  dryRun: true
- create:
    kind: Pod
    metadata: {name: init}
    spec:
      initContainers: [{resources: {limits: {memory: 60Mi}}}]
      containers: [{resources: {limits: {memory: 60Mi}}}]
  dryRun: true
- create:
    kind: Pod
    metadata: {name: whole}
    spec:
      resources: {limits: {memory: 100Mi}}
      containers: [{}]
  dryRun: true
- create:
    kind: Pod
    metadata: {name: twice}
    spec:
      containers: [{resources: {requests: {cpu: 10m}}}, {resources: {requests: {cpu: 10m}}}]
  dryRun: true
- create:
    kind: PersistentVolumeClaim
    metadata: {name: small}
    spec:
      storageClassName: "{{namespace}}"
      accessModes: [ReadWriteOnce]
      resources: {requests: {storage: 1Mi}}
  dryRun: true
- create:
    kind: PersistentVolumeClaim
    metadata: {name: large}
    spec:
      storageClassName: "{{namespace}}"
      accessModes: [ReadWriteOnce]
      resources: {requests: {storage: 3Gi}}
  dryRun: true
- create:
    kind: PersistentVolumeClaim
    metadata: {name: fits}
    spec:
      storageClassName: "{{namespace}}"
      accessModes: [ReadWriteOnce]
      resources: {requests: {storage: 2Gi}}
  dryRun: true
--- # Recorded
kubernetes: v1.37.2
digest: 21611cc48117
outcomes:
  1 create LimitRange: '201'
  3 create Pod: '403 pods "small" is forbidden: minimum cpu usage per Container is 50m, but request is 10m'
  4 create Pod: '403 pods "unlimited" is forbidden: maximum memory usage per Pod is 100Mi.  No limit is specified'
  5 create Pod: '403 pods "sidecar" is forbidden: maximum memory usage per Pod is 100Mi, but limit is 120Mi'
  6 create Pod: '201'
  7 create Pod: '201'
  8 create Pod: '403 pods "twice" is forbidden: [minimum cpu usage per Container is 50m, but request is 10m, maximum memory usage per Pod is 100Mi.  No limit is specified]'
  9 create PersistentVolumeClaim: '403 persistentvolumeclaims "small" is forbidden: minimum storage usage per PersistentVolumeClaim is 1Gi, but request is 1Mi'
  10 create PersistentVolumeClaim: '403 persistentvolumeclaims "large" is forbidden: maximum storage usage per PersistentVolumeClaim is 2Gi, but request is 3Gi'
  11 create PersistentVolumeClaim: '201'
