# A rolling update stalls when the quota has no room for the surge pod, until the strategy lets the old pod go first.
# Report: https://github.com/kubernetes/kubernetes/issues/89209
- create: {kind: ResourceQuota, spec: {hard: {pods: "1"}}}
- {wait: resourcequota/x, until: status.used}
- create: {kind: Deployment, spec: {replicas: 1, template: {metadata: {annotations: {version: one}}}}}
- {wait: deployment/x, until: "status.availableReplicas == `1`", seconds: 120}
- {patch: deployment/x, with: {spec: {template: {metadata: {annotations: {version: two}}}}}}
- {wait: deployment/x, until: ReplicaFailure}
- show: replicasets
  fields: "[].{version: spec.template.metadata.annotations.version, wanted: spec.replicas, present: status.replicas, conditions: status.conditions[].[type, reason]}"
- {show: deployment/x, fields: "status.{available: availableReplicas, updated: updatedReplicas, unavailable: unavailableReplicas}"}
- {patch: deployment/x, with: {spec: {strategy: {rollingUpdate: {maxSurge: 0, maxUnavailable: 1}}}}}
- {wait: deployment/x, until: "status.replicas == `1` && status.updatedReplicas == `1` && status.availableReplicas == `1`", seconds: 300}
- {show: pods, fields: "[].[metadata.annotations.version, status.phase]"}
--- # Recorded
kubernetes: v1.37.2
digest: 11daaf22e568
outcomes:
  1 create ResourceQuota: '201'
  2 wait resourcequota/x: reached
  3 create Deployment: '201'
  4 wait deployment/x: reached
  5 patch deployment/x: '200'
  6 wait deployment/x: reached
  7 show replicasets:
  - conditions:
    - - ReplicaFailure
      - FailedCreate
    present: 0
    version: two
    wanted: 1
  - conditions: null
    present: 1
    version: one
    wanted: 1
  8 show deployment/x:
    available: 1
    unavailable: 1
    updated: null
  9 patch deployment/x: '200'
  10 wait deployment/x: reached
  11 show pods:
  - - two
    - Running
