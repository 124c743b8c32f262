# A refused ReplicaSet shows as ReplicaSetCreateError, and no longer once the template is rolled back.
- create: {kind: ResourceQuota, spec: {hard: {count/replicasets.apps: "1"}}}
- {wait: resourcequota/x, until: status.used}
- create: {kind: Deployment, spec: {template: {spec: {schedulerName: none}}}}
- {wait: pods, until: "length(@) == `1`"}
- patch: pods
  subresource: status
  with: {status: {phase: Running, conditions: [{type: Ready, status: "True", lastTransitionTime: "2020-01-01T00:00:00Z"}]}}
- {wait: deployment/x, until: NewReplicaSetAvailable}
- {patch: deployment/x, with: {spec: {template: {metadata: {labels: {v: "2"}}}}}}
- {wait: deployment/x, until: ReplicaSetCreateError}
- {show: deployment/x, fields: "status.conditions[?type == 'Progressing']"}
- events: deployment/x
- {patch: deployment/x, with: {spec: {template: {metadata: {labels: {v: null}}}}}}
- {wait: deployment/x, until: NewReplicaSetAvailable}
- {patch: deployment/x, with: {spec: {paused: true}}}
- {wait: deployment/x, until: DeploymentPaused}
- show: deployment/x
  fields: "{annotations: metadata.annotations, status: merge(status, {conditions: sort_by(status.conditions, &type)})}"
--- # Recorded
kubernetes: v1.37.2
digest: 39a0acac72bd
outcomes:
  1 create ResourceQuota: '201'
  2 wait resourcequota/x: reached
  3 create Deployment: '201'
  4 wait pods: reached
  5 patch pods: '200'
  6 wait deployment/x: reached
  7 patch deployment/x: '200'
  8 wait deployment/x: reached
  9 show deployment/x:
  - lastTransitionTime: TIME
    lastUpdateTime: TIME
    message: 'Failed to create new replica set "x-HASH": replicasets.apps "x-HASH" is forbidden: exceeded quota: x, requested: count/replicasets.apps=1, used: count/replicasets.apps=1, limited: count/replicasets.apps=1'
    reason: ReplicaSetCreateError
    status: 'False'
    type: Progressing
  10 events deployment/x:
  - 'Normal ScalingReplicaSet: Scaled up replica set x-HASH from 0 to 1'
  - 'Warning ReplicaSetCreateError: Failed to create new replica set "x-HASH": replicasets.apps "x-HASH" is forbidden: exceeded quota: x, requested: count/replicasets.apps=1, used: count/replicasets.apps=1, limited: count/replicasets.apps=1'
  11 patch deployment/x: '200'
  12 wait deployment/x: reached
  13 patch deployment/x: '200'
  14 wait deployment/x: reached
  15 show deployment/x:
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
      observedGeneration: 4
      readyReplicas: 1
      replicas: 1
      terminatingReplicas: 0
      updatedReplicas: 1
