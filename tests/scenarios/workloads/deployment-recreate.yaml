# Recreate makes the new ReplicaSet only when the old pod has ended.
- create:
    kind: Deployment
    spec:
      strategy: {type: Recreate}
      template: {spec: {terminationGracePeriodSeconds: 30, containers: [{run: "trap '' TERM; sleep 3600"}]}}
- {wait: deployment/x, until: NewReplicaSetAvailable}
- {patch: deployment/x, with: {spec: {template: {metadata: {labels: {v: "2"}}, spec: {terminationGracePeriodSeconds: 2}}}}}
- {wait: deployment/x, until: "status.terminatingReplicas == `1` && !(status.replicas)"}
- show: replicasets
  fields: &sets >-
    [].{name: metadata.name, labels: metadata.labels, annotations: metadata.annotations, owners: metadata.ownerReferences,
    replicas: spec.replicas, status: merge(status, {observedGeneration: `null`})}
- {wait: deployment/x, until: "status.[updatedReplicas, availableReplicas] == `[1, 1]`", seconds: 120}
- show: deployment/x
  fields: "{annotations: metadata.annotations, status: merge(status, {conditions: sort_by(status.conditions, &type)})}"
- {show: replicasets, fields: *sets}
- show: pods
  fields: "[].metadata.{name: name, labels: labels, annotations: annotations, finalizers: finalizers, owners: ownerReferences}"
- events: deployment/x
--- # Recorded
kubernetes: v1.37.2
digest: 861c4d7a5e7c
outcomes:
  1 create Deployment: '201'
  2 wait deployment/x: reached
  3 patch deployment/x: '200'
  4 wait deployment/x: reached
  5 show replicasets:
  - annotations:
      deployment.kubernetes.io/desired-replicas: '1'
      deployment.kubernetes.io/max-replicas: '1'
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
      terminatingReplicas: 1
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
        message: ReplicaSet "x-HASH" has successfully progressed.
        reason: NewReplicaSetAvailable
        status: 'True'
        type: Progressing
      observedGeneration: 2
      readyReplicas: 1
      replicas: 1
      terminatingReplicas: 0
      updatedReplicas: 1
  8 show replicasets:
  - annotations:
      deployment.kubernetes.io/desired-replicas: '1'
      deployment.kubernetes.io/max-replicas: '1'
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
      deployment.kubernetes.io/desired-replicas: '1'
      deployment.kubernetes.io/max-replicas: '1'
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
      availableReplicas: 1
      fullyLabeledReplicas: 1
      observedGeneration: null
      readyReplicas: 1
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
  10 events deployment/x:
  - 'Normal ScalingReplicaSet: Scaled down replica set x-HASH from 1 to 0'
  - 'Normal ScalingReplicaSet: Scaled up replica set x-HASH from 0 to 1'
