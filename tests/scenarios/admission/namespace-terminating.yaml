# A terminating namespace refuses new objects, but lets those in it be changed.
- create:
    kind: ConfigMap
    metadata: {name: x, finalizers: [example.com/hold]}
- delete: namespace/{{namespace}}
- {wait: configmap/x, until: metadata.deletionTimestamp}
- create:
    kind: Pod
    metadata: {name: p}
    spec:
      containers: [{}]
  dryRun: true
- create:
    kind: Secret
- patch: configmap/x
  with: [{op: remove, path: /metadata/finalizers}]
--- # Recorded
kubernetes: v1.37.2
digest: 644a7e53d164
outcomes:
  1 create ConfigMap: '201'
  2 delete namespace/{{namespace}}: '200'
  3 wait configmap/x: reached
  4 create Pod: '403 pods "p" is forbidden: unable to create new content in namespace namespace-terminating because it is being terminated'
  5 create Secret: '403 secrets "x" is forbidden: unable to create new content in namespace namespace-terminating because it is being terminated'
  6 patch configmap/x: '200'
