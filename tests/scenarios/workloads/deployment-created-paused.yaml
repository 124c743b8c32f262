# A Deployment that is created paused makes its first ReplicaSet when it is resumed.
- create: {kind: Deployment, spec: {paused: true, template: {spec: {schedulerName: none}}}}
- {wait: deployment/x, until: MinimumReplicasUnavailable}
- show: deployment/x
  fields: &deployment "{annotations: metadata.annotations, status: merge(status, {conditions: sort_by(status.conditions, &type)})}"
- show: replicasets
- {patch: deployment/x, with: {spec: {paused: false}}}
- {wait: pods, until: "length(@) == `1`"}
- patch: pods
  subresource: status
  with: {status: {phase: Running, conditions: [{type: Ready, status: "True", lastTransitionTime: "2020-01-01T00:00:00Z"}]}}
- {wait: deployment/x, until: NewReplicaSetAvailable}
- {show: deployment/x, fields: *deployment}
- show: replicasets
  fields: >-
    [].{name: metadata.name, labels: metadata.labels, annotations: metadata.annotations, owners: metadata.ownerReferences,
    replicas: spec.replicas, status: merge(status, {observedGeneration: `null`})}
- events: deployment/x
--- # Recorded
kubernetes: v1.37.2
digest: 26dc36ee70e6
outcomes:
  1 create Deployment: '201'
  2 wait deployment/x: reached
  3 show deployment/x:
    annotations: null
    status:
      conditions:
      - lastTransitionTime: TIME
        lastUpdateTime: TIME
        message: Deployment does not have minimum availability.
        reason: MinimumReplicasUnavailable
        status: 'False'
        type: Available
      - lastTransitionTime: TIME
        lastUpdateTime: TIME
        message: Deployment is paused
        reason: DeploymentPaused
        status: Unknown
        type: Progressing
      observedGeneration: 1
      terminatingReplicas: 0
  4 show replicasets: []
  5 patch deployment/x: '200'
  6 wait pods: reached
  7 patch pods: '200'
  8 wait deployment/x: reached
  9 show deployment/x:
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
  10 show replicasets:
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
  11 events deployment/x:
  - 'Normal ScalingReplicaSet: Scaled up replica set x-HASH from 0 to 1'
