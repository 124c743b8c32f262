# A paused Deployment scales its present ReplicaSet, and rolls out a new template only when it is resumed.
- create: {kind: Deployment, spec: {template: {spec: {schedulerName: none}}}}
- {wait: pods, until: "length(@) == `1`"}
- patch: pods
  subresource: status
  with: {status: {phase: Running, conditions: [{type: Ready, status: "True", lastTransitionTime: "2020-01-01T00:00:00Z"}]}}
- {wait: deployment/x, until: NewReplicaSetAvailable}
- {patch: deployment/x, with: {spec: {paused: true, template: {metadata: {labels: {v: "2"}}}}}}
- {wait: deployment/x, until: DeploymentPaused}
- show: deployment/x
  fields: &deployment "{annotations: metadata.annotations, status: merge(status, {conditions: sort_by(status.conditions, &type)})}"
- {patch: deployment/x, with: {spec: {replicas: 2}}}
- {wait: deployment/x, until: "status.replicas == `2`"}
- show: replicasets
  fields: >-
    [].{name: metadata.name, labels: metadata.labels, annotations: metadata.annotations, owners: metadata.ownerReferences,
    replicas: spec.replicas, status: merge(status, {observedGeneration: `null`})}
- {patch: deployment/x, with: {spec: {paused: false}}}
- {wait: deployment/x, until: "status.updatedReplicas == `1`"}
- {show: deployment/x, fields: *deployment}
- show: pods
  fields: "[].metadata.{name: name, labels: labels, annotations: annotations, finalizers: finalizers, owners: ownerReferences}"
- events: deployment/x
--- # Recorded
kubernetes: v1.37.2
digest: d209ce9437c4
outcomes:
  1 create Deployment: '201'
  2 wait pods: reached
  3 patch pods: '200'
  4 wait deployment/x: reached
  5 patch deployment/x: '200'
  6 wait deployment/x: reached
  7 show deployment/x:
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
        message: Deployment is paused
        reason: DeploymentPaused
        status: Unknown
        type: Progressing
      observedGeneration: 2
      readyReplicas: 1
      replicas: 1
      terminatingReplicas: 0
  8 patch deployment/x: '200'
  9 wait deployment/x: reached
  10 show replicasets:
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
    replicas: 2
    status:
      availableReplicas: 1
      fullyLabeledReplicas: 2
      observedGeneration: null
      readyReplicas: 1
      replicas: 2
      terminatingReplicas: 0
  11 patch deployment/x: '200'
  12 wait deployment/x: reached
  13 show deployment/x:
    annotations:
      deployment.kubernetes.io/revision: '2'
    status:
      availableReplicas: 1
      conditions:
      - lastTransitionTime: TIME
        lastUpdateTime: TIME
        message: Deployment does not have minimum availability.
        reason: MinimumReplicasUnavailable
        status: 'False'
        type: Available
      - lastTransitionTime: TIME
        lastUpdateTime: TIME
        message: ReplicaSet "x-HASH" is progressing.
        reason: ReplicaSetUpdated
        status: 'True'
        type: Progressing
      observedGeneration: 4
      readyReplicas: 1
      replicas: 3
      terminatingReplicas: 0
      unavailableReplicas: 2
      updatedReplicas: 1
  14 show pods:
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
  15 events deployment/x:
  - 'Normal ScalingReplicaSet: Scaled up replica set x-HASH from 0 to 1'
  - 'Normal ScalingReplicaSet: Scaled up replica set x-HASH from 1 to 2'
