# Old ReplicaSets beyond the history limit are deleted, and the others keep the annotations of their time.
- create:
    kind: Deployment
    metadata: {annotations: {kubernetes.io/change-cause: first}}
    spec: {replicas: 0, revisionHistoryLimit: 1}
- {wait: replicasets, until: "length(@) == `1`"}
- patch: deployment/x
  with: {metadata: {annotations: {kubernetes.io/change-cause: second}}, spec: {template: {metadata: {labels: {v: "2"}}}}}
- {wait: replicasets, until: "length(@) == `2`"}
- patch: deployment/x
  with: {metadata: {annotations: {kubernetes.io/change-cause: third}}, spec: {template: {metadata: {labels: {v: "3"}}}}}
- {wait: "replicasets?!v", until: "length(@) == `0`"}
- show: replicasets
  fields: >-
    [].{name: metadata.name, labels: metadata.labels, annotations: metadata.annotations, owners: metadata.ownerReferences,
    replicas: spec.replicas, status: merge(status, {observedGeneration: `null`})}
--- # Recorded
kubernetes: v1.37.2
digest: fe719a78d30b
outcomes:
  1 create Deployment: '201'
  2 wait replicasets: reached
  3 patch deployment/x: '200'
  4 wait replicasets: reached
  5 patch deployment/x: '200'
  6 wait replicasets?!v: reached
  7 show replicasets:
  - annotations:
      deployment.kubernetes.io/desired-replicas: '0'
      deployment.kubernetes.io/max-replicas: '0'
      deployment.kubernetes.io/revision: '2'
      kubernetes.io/change-cause: second
    labels:
      app: x
      pod-template-hash: HASH
      v: '2'
    name: x-HASH
    owners:
    - apiVersion: apps/v1
      blockOwnerDeletion: true
      controller: true
      kind: Deployment
      name: x
      uid: UID
    replicas: 0
    status:
      observedGeneration: null
      replicas: 0
      terminatingReplicas: 0
  - annotations:
      deployment.kubernetes.io/desired-replicas: '0'
      deployment.kubernetes.io/max-replicas: '0'
      deployment.kubernetes.io/revision: '3'
      kubernetes.io/change-cause: third
    labels:
      app: x
      pod-template-hash: HASH
      v: '3'
    name: x-HASH
    owners:
    - apiVersion: apps/v1
      blockOwnerDeletion: true
      controller: true
      kind: Deployment
      name: x
      uid: UID
    replicas: 0
    status:
      observedGeneration: null
      replicas: 0
      terminatingReplicas: 0
