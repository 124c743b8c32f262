# Pods that a quota refuses show as ReplicaFailure on the ReplicaSet and the Deployment, until none is missing.
- create: {kind: ResourceQuota, spec: {hard: {pods: "1"}}}
- {wait: resourcequota/x, until: status.used}
- create: {kind: Deployment, spec: {replicas: 2, template: {spec: {schedulerName: none}}}}
- {wait: deployment/x, until: ReplicaFailure}
- patch: pods
  subresource: status
  with: {status: {phase: Running, conditions: [{type: Ready, status: "True", lastTransitionTime: "2020-01-01T00:00:00Z"}]}}
- {wait: deployment/x, until: "status.availableReplicas == `1`"}
- show: deployment/x
  fields: &deployment "{annotations: metadata.annotations, status: merge(status, {conditions: sort_by(status.conditions, &type)})}"
- show: replicasets
  fields: >-
    [].{name: metadata.name, labels: metadata.labels, annotations: metadata.annotations, owners: metadata.ownerReferences,
    replicas: spec.replicas, status: merge(status, {observedGeneration: `null`})}
- show: resourcequota/x
- {wait: events, until: "[?reason == 'FailedCreate' && type == 'Warning' && starts_with(message, 'Error creating: pods ')]"}
- {patch: deployment/x, with: {spec: {replicas: 1}}}
- {wait: deployment/x, until: NewReplicaSetAvailable}
- {show: deployment/x, fields: *deployment}
- events: deployment/x
--- # Recorded
kubernetes: v1.37.2
digest: 6d9c54ad39af
outcomes:
  1 create ResourceQuota: '201'
  2 wait resourcequota/x: reached
  3 create Deployment: '201'
  4 wait deployment/x: reached
  5 patch pods: '200'
  6 wait deployment/x: reached
  7 show deployment/x:
    annotations:
      deployment.kubernetes.io/revision: '1'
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
      - lastTransitionTime: TIME
        lastUpdateTime: TIME
        message: 'pods "x-HASH-XXXXX" is forbidden: exceeded quota: x, requested: pods=1, used: pods=1, limited: pods=1'
        reason: FailedCreate
        status: 'True'
        type: ReplicaFailure
      observedGeneration: 1
      readyReplicas: 1
      replicas: 1
      terminatingReplicas: 0
      unavailableReplicas: 1
      updatedReplicas: 1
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
    replicas: 2
    status:
      availableReplicas: 1
      conditions:
      - lastTransitionTime: TIME
        message: 'pods "x-HASH-XXXXX" is forbidden: exceeded quota: x, requested: pods=1, used: pods=1, limited: pods=1'
        reason: FailedCreate
        status: 'True'
        type: ReplicaFailure
      fullyLabeledReplicas: 1
      observedGeneration: null
      readyReplicas: 1
      replicas: 1
      terminatingReplicas: 0
  9 show resourcequota/x:
    hard:
      pods: '1'
    used:
      pods: '1'
  10 wait events: reached
  11 patch deployment/x: '200'
  12 wait deployment/x: reached
  13 show deployment/x:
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
      observedGeneration: 2
      readyReplicas: 1
      replicas: 1
      terminatingReplicas: 0
      updatedReplicas: 1
  14 events deployment/x:
  - 'Normal ScalingReplicaSet: Scaled down replica set x-HASH from 2 to 1'
  - 'Normal ScalingReplicaSet: Scaled up replica set x-HASH from 0 to 2'
