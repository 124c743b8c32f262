# A resize in the middle of a rollout is spread over both ReplicaSets by their sizes.
- create:
    kind: Deployment
    spec: {replicas: 10, strategy: {rollingUpdate: {maxSurge: 3, maxUnavailable: 2}}, template: {spec: {schedulerName: none}}}
- {wait: deployment/x, until: "status.replicas == `10`"}
- {patch: deployment/x, with: {spec: {template: {metadata: {labels: {v: "2"}}}}}}
- {wait: deployment/x, until: "status.[replicas, updatedReplicas] == `[13, 5]`"}
- {patch: deployment/x, subresource: scale, type: merge, with: {spec: {replicas: 15}}}
- {wait: deployment/x, until: "status.replicas == `18`"}
- show: replicasets
  fields: >-
    [].{name: metadata.name, labels: metadata.labels, annotations: metadata.annotations, owners: metadata.ownerReferences,
    replicas: spec.replicas, status: merge(status, {observedGeneration: `null`})}
- {patch: deployment/x, with: {spec: {replicas: 0}}}
- {wait: deployment/x, until: NewReplicaSetAvailable}
- show: deployment/x
  fields: "{annotations: metadata.annotations, status: merge(status, {conditions: sort_by(status.conditions, &type)})}"
--- # Recorded
kubernetes: v1.37.2
digest: a4364e0f3553
outcomes:
  1 create Deployment: '201'
  2 wait deployment/x: reached
  3 patch deployment/x: '200'
  4 wait deployment/x: reached
  5 patch deployment/x: '200'
  6 wait deployment/x: reached
  7 show replicasets:
  - annotations:
      deployment.kubernetes.io/desired-replicas: '15'
      deployment.kubernetes.io/max-replicas: '18'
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
    replicas: 11
    status:
      fullyLabeledReplicas: 11
      observedGeneration: null
      replicas: 11
      terminatingReplicas: 0
  - annotations:
      deployment.kubernetes.io/desired-replicas: '15'
      deployment.kubernetes.io/max-replicas: '18'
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
    replicas: 7
    status:
      fullyLabeledReplicas: 7
      observedGeneration: null
      replicas: 7
      terminatingReplicas: 0
  8 patch deployment/x: '200'
  9 wait deployment/x: reached
  10 show deployment/x:
    annotations:
      deployment.kubernetes.io/revision: '2'
    status:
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
      observedGeneration: 4
      terminatingReplicas: 0
