# A Deployment that is made again adopts the ReplicaSet that its predecessor left, and keeps the pod.
- create: {kind: Deployment, spec: {template: {spec: {schedulerName: none}}}}
- {wait: pods, until: "length(@) == `1`"}
- patch: pods
  subresource: status
  with: {status: {phase: Running, conditions: [{type: Ready, status: "True", lastTransitionTime: "2020-01-01T00:00:00Z"}]}}
- {patch: pods, with: {metadata: {labels: {marked: "yes"}}}}
- {wait: deployment/x, until: NewReplicaSetAvailable}
- {delete: deployment/x, with: {propagationPolicy: Orphan}}
- {wait: deployment/x, until: Gone}
- {show: replicasets, fields: "[].[metadata.ownerReferences]"}
- create: {kind: Deployment, spec: {template: {spec: {schedulerName: none}}}}
- {wait: deployment/x, until: NewReplicaSetAvailable}
- show: deployment/x
  fields: "{annotations: metadata.annotations, status: merge(status, {conditions: sort_by(status.conditions, &type)})}"
- show: replicasets
  fields: >-
    [].{name: metadata.name, labels: metadata.labels, annotations: metadata.annotations, owners: metadata.ownerReferences,
    replicas: spec.replicas, status: merge(status, {observedGeneration: `null`})}
- show: pods
  fields: "[].metadata.{name: name, labels: labels, annotations: annotations, finalizers: finalizers, owners: ownerReferences}"
--- # Recorded
kubernetes: v1.37.2
digest: 36171dcd3046
outcomes:
  1 create Deployment: '201'
  2 wait pods: reached
  3 patch pods: '200'
  4 patch pods: '200'
  5 wait deployment/x: reached
  6 delete deployment/x: '200'
  7 wait deployment/x: reached
  8 show replicasets:
  - - null
  9 create Deployment: '201'
  10 wait deployment/x: reached
  11 show deployment/x:
    annotations:
      deployment.kubernetes.io/revision: '1'
    status:
      availableReplicas: 1
      conditions:
      - lastTransitionTime: TIME
        lastUpdateTime: TIME
        message: Deployment has minimum availability.
        reason: MinimumReplicasAvailable
        status: 'True'
        type: Available
      - lastTransitionTime: TIME
        lastUpdateTime: TIME
        message: ReplicaSet "x-HASH" has successfully progressed.
        reason: NewReplicaSetAvailable
        status: 'True'
        type: Progressing
      observedGeneration: 1
      readyReplicas: 1
      replicas: 1
      terminatingReplicas: 0
      updatedReplicas: 1
  12 show replicasets:
  - annotations:
      deployment.kubernetes.io/desired-replicas: '1'
      deployment.kubernetes.io/max-replicas: '2'
      deployment.kubernetes.io/revision: '1'
    labels:
      app: x
      pod-template-hash: HASH
    name: x-HASH
    owners:
    - apiVersion: apps/v1
      blockOwnerDeletion: true
      controller: true
      kind: Deployment
      name: x
      uid: UID
    replicas: 1
    status:
      availableReplicas: 1
      fullyLabeledReplicas: 1
      observedGeneration: null
      readyReplicas: 1
      replicas: 1
      terminatingReplicas: 0
  13 show pods:
  - annotations: null
    finalizers: null
    labels:
      app: x
      marked: 'yes'
      pod-template-hash: HASH
    name: x-HASH-XXXXX
    owners:
    - apiVersion: apps/v1
      blockOwnerDeletion: true
      controller: true
      kind: ReplicaSet
      name: x-HASH
      uid: UID
