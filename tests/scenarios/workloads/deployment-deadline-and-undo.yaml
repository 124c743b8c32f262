# A rollout that passes its deadline keeps the old pod, and undoing it gives the old ReplicaSet the next revision.
- create: {kind: Deployment, spec: {progressDeadlineSeconds: 5, minReadySeconds: 1, template: {spec: {schedulerName: none}}}}
- {wait: pods, until: "length(@) == `1`"}
- patch: pods
  subresource: status
  with: {status: {phase: Running, conditions: [{type: Ready, status: "True", lastTransitionTime: "2020-01-01T00:00:00Z"}]}}
- {wait: deployment/x, until: NewReplicaSetAvailable}
- {patch: deployment/x, with: {spec: {template: {metadata: {labels: {v: "2"}}}}}}
- {wait: deployment/x, until: ProgressDeadlineExceeded}
- show: deployment/x
  fields: &deployment "{annotations: metadata.annotations, status: merge(status, {conditions: sort_by(status.conditions, &type)})}"
- show: replicasets
  fields: &sets >-
    [].{name: metadata.name, labels: metadata.labels, annotations: metadata.annotations, owners: metadata.ownerReferences,
    replicas: spec.replicas, status: merge(status, {observedGeneration: `null`})}
- show: pods
  fields: "[].metadata.{name: name, labels: labels, annotations: annotations, finalizers: finalizers, owners: ownerReferences}"
- {patch: deployment/x, with: {spec: {template: {metadata: {labels: {v: null}}}}}}
- {wait: deployment/x, until: NewReplicaSetAvailable}
- {show: deployment/x, fields: *deployment}
- {show: replicasets, fields: *sets}
- events: deployment/x
--- # Recorded
kubernetes: v1.37.2
digest: 9c5b7f102c66
outcomes:
  1 create Deployment: '201'
  2 wait pods: reached
  3 patch pods: '200'
  4 wait deployment/x: reached
  5 patch deployment/x: '200'
  6 wait deployment/x: reached
  7 show deployment/x:
    annotations:
      deployment.kubernetes.io/revision: '2'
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
        message: ReplicaSet "x-HASH" has timed out progressing.
        reason: ProgressDeadlineExceeded
        status: 'False'
        type: Progressing
      observedGeneration: 2
      readyReplicas: 1
      replicas: 2
      terminatingReplicas: 0
      unavailableReplicas: 1
      updatedReplicas: 1
  8 show replicasets:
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
  - annotations:
      deployment.kubernetes.io/desired-replicas: '1'
      deployment.kubernetes.io/max-replicas: '2'
      deployment.kubernetes.io/revision: '2'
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
    replicas: 1
    status:
      fullyLabeledReplicas: 1
      observedGeneration: null
      replicas: 1
      terminatingReplicas: 0
  9 show pods:
  - annotations: null
    finalizers: null
    labels:
      app: x
      pod-template-hash: HASH
      v: '2'
    name: x-HASH-XXXXX
    owners:
    - apiVersion: apps/v1
      blockOwnerDeletion: true
      controller: true
      kind: ReplicaSet
      name: x-HASH
      uid: UID
  - annotations: null
    finalizers: null
    labels:
      app: x
      pod-template-hash: HASH
    name: x-HASH-XXXXX
    owners:
    - apiVersion: apps/v1
      blockOwnerDeletion: true
      controller: true
      kind: ReplicaSet
      name: x-HASH
      uid: UID
  10 patch deployment/x: '200'
  11 wait deployment/x: reached
  12 show deployment/x:
    annotations:
      deployment.kubernetes.io/revision: '3'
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
      observedGeneration: 3
      readyReplicas: 1
      replicas: 1
      terminatingReplicas: 0
      updatedReplicas: 1
  13 show replicasets:
  - annotations:
      deployment.kubernetes.io/desired-replicas: '1'
      deployment.kubernetes.io/max-replicas: '2'
      deployment.kubernetes.io/revision: '2'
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
      deployment.kubernetes.io/desired-replicas: '1'
      deployment.kubernetes.io/max-replicas: '2'
      deployment.kubernetes.io/revision: '3'
      deployment.kubernetes.io/revision-history: '1'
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
  14 events deployment/x:
  - 'Normal ScalingReplicaSet: Scaled down replica set x-HASH from 1 to 0'
  - 'Normal ScalingReplicaSet: Scaled up replica set x-HASH from 0 to 1'
