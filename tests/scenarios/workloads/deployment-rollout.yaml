# A Deployment replaces its pods one by one with a second ReplicaSet, which a later resize grows.
- create: {kind: Deployment, spec: {replicas: 2}}
- {wait: deployment/x, until: NewReplicaSetAvailable, seconds: 120}
- {patch: deployment/x, with: {spec: {template: {metadata: {labels: {v: "2"}}}}}}
- wait: deployment/x
  until: "status.observedGeneration == `2` && status.[replicas, updatedReplicas, availableReplicas] == `[2, 2, 2]`"
  seconds: 180
- {patch: deployment/x, with: {spec: {replicas: 3}}}
- {wait: deployment/x, until: "status.availableReplicas == `3` && status.terminatingReplicas == `0`", seconds: 120}
- show: deployment/x
  fields: "{annotations: metadata.annotations, status: merge(status, {conditions: sort_by(status.conditions, &type)})}"
- show: replicasets
  fields: >-
    [].{name: metadata.name, labels: metadata.labels, annotations: metadata.annotations, owners: metadata.ownerReferences,
    replicas: spec.replicas, status: merge(status, {observedGeneration: `null`})}
- show: pods
  fields: "[].metadata.{name: name, labels: labels, annotations: annotations, finalizers: finalizers, owners: ownerReferences}"
- events: deployment/x
- events: replicasets
- {wait: events, until: "[?source.component == 'deployment-controller' && reportingComponent == source.component]"}
- {wait: events, until: "[?source.component == 'replicaset-controller' && reportingComponent == source.component]"}
--- # Recorded
kubernetes: v1.37.2
digest: ba4fbd4e6381
outcomes:
  1 create Deployment: '201'
  2 wait deployment/x: reached
  3 patch deployment/x: '200'
  4 wait deployment/x: reached
  5 patch deployment/x: '200'
  6 wait deployment/x: reached
  7 show deployment/x:
    annotations:
      deployment.kubernetes.io/revision: '2'
    status:
      availableReplicas: 3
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
      readyReplicas: 3
      replicas: 3
      terminatingReplicas: 0
      updatedReplicas: 3
  8 show replicasets:
  - annotations:
      deployment.kubernetes.io/desired-replicas: '2'
      deployment.kubernetes.io/max-replicas: '3'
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
    replicas: 0
    status:
      observedGeneration: null
      replicas: 0
      terminatingReplicas: 0
  - annotations:
      deployment.kubernetes.io/desired-replicas: '3'
      deployment.kubernetes.io/max-replicas: '4'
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
    replicas: 3
    status:
      availableReplicas: 3
      fullyLabeledReplicas: 3
      observedGeneration: null
      readyReplicas: 3
      replicas: 3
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
      v: '2'
    name: x-HASH-XXXXX
    owners:
    - apiVersion: apps/v1
      blockOwnerDeletion: true
      controller: true
      kind: ReplicaSet
      name: x-HASH
      uid: UID
  10 events deployment/x:
  - 'Normal ScalingReplicaSet: Scaled down replica set x-HASH from 1 to 0'
  - 'Normal ScalingReplicaSet: Scaled down replica set x-HASH from 2 to 1'
  - 'Normal ScalingReplicaSet: Scaled up replica set x-HASH from 0 to 1'
  - 'Normal ScalingReplicaSet: Scaled up replica set x-HASH from 0 to 2'
  - 'Normal ScalingReplicaSet: Scaled up replica set x-HASH from 1 to 2'
  - 'Normal ScalingReplicaSet: Scaled up replica set x-HASH from 2 to 3'
  11 events replicasets:
  - 'Normal SuccessfulCreate: Created pod: x-HASH-XXXXX'
  - 'Normal SuccessfulDelete: Deleted pod: x-HASH-XXXXX'
  12 wait events: reached
  13 wait events: reached
