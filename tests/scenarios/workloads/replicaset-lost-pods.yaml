# A ReplicaSet releases a relabelled pod, keeps a failed one, and replaces both.
- create: {kind: ReplicaSet, spec: {template: {spec: {schedulerName: none}}}}
- {wait: pods, until: "length(@) == `1`"}
- {patch: pods, with: {metadata: {labels: {app: other}}}}
- {wait: "pods?app=x", until: "length(@) == `1`"}
- {patch: "pods?app=x", subresource: status, with: {status: {phase: Failed}}}
- {wait: pods, until: "length(@) == `3`"}
- {show: pods, fields: "[].{app: metadata.labels.app, phase: status.phase, owners: metadata.ownerReferences}"}
- show: replicaset/x
--- # Recorded
kubernetes: v1.37.2
digest: 5d187e22f9db
outcomes:
  1 create ReplicaSet: '201'
  2 wait pods: reached
  3 patch pods: '200'
  4 wait pods?app=x: reached
  5 patch pods?app=x: '200'
  6 wait pods: reached
  7 show pods:
  - app: other
    owners: null
    phase: Pending
  - app: x
    owners:
    - apiVersion: apps/v1
      blockOwnerDeletion: true
      controller: true
      kind: ReplicaSet
      name: x
      uid: UID
    phase: Failed
  - app: x
    owners:
    - apiVersion: apps/v1
      blockOwnerDeletion: true
      controller: true
      kind: ReplicaSet
      name: x
      uid: UID
    phase: Pending
  8 show replicaset/x:
    fullyLabeledReplicas: 1
    observedGeneration: 1
    replicas: 1
    terminatingReplicas: 0
