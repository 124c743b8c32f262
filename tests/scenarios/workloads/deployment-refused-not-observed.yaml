# A generation whose ReplicaSet is refused is observed only when the ReplicaSet can be made.
- create: {kind: ResourceQuota, spec: {hard: {count/replicasets.apps: "1"}}}
- {wait: resourcequota/x, until: status.used}
- create: {kind: Deployment, spec: {replicas: 0}}
- {wait: deployment/x, until: NewReplicaSetAvailable}
- {wait: resourcequota/x, until: "status.used.\"count/replicasets.apps\" == '1'"}
- sleep: 1
- {patch: deployment/x, with: {spec: {template: {metadata: {labels: {v: "2"}}}}}}
- {wait: deployment/x, until: ReplicaSetCreateError}
- {show: deployment/x, fields: &seen "[metadata.generation, status.observedGeneration, metadata.annotations]"}
- delete: resourcequota/x
- {wait: deployment/x, until: NewReplicaSetAvailable}
- {show: deployment/x, fields: *seen}
--- # Recorded
kubernetes: v1.37.2
digest: f58531d20a7b
outcomes:
  1 create ResourceQuota: '201'
  2 wait resourcequota/x: reached
  3 create Deployment: '201'
  4 wait deployment/x: reached
  5 wait resourcequota/x: reached
  7 patch deployment/x: '200'
  8 wait deployment/x: reached
  9 show deployment/x:
  - 2
  - 1
  - deployment.kubernetes.io/revision: '1'
  10 delete resourcequota/x: '200'
  11 wait deployment/x: reached
  12 show deployment/x:
  - 2
  - 2
  - deployment.kubernetes.io/revision: '2'
