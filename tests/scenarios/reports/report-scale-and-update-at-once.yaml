# Changing replicas and template in one request first creates more pods of the old version.
# Report: https://github.com/kubernetes/kubernetes/issues/105395
- create:
    kind: Deployment
    spec: {replicas: 1, template: {metadata: {annotations: {version: one}}, spec: {schedulerName: none}}}
- {wait: deployment/x, until: "status.replicas == `1`"}
- {patch: deployment/x, with: {spec: {replicas: 3, template: {metadata: {annotations: {version: two}}}}}}
- {wait: deployment/x, until: "status.observedGeneration == metadata.generation"}
- {wait: pods, until: "length([?metadata.annotations.version == 'two']) > `0`"}
- {show: replicasets, fields: "[].{version: spec.template.metadata.annotations.version, wanted: spec.replicas}"}
- {show: pods, fields: "[].metadata.annotations.version"}
--- # Recorded
kubernetes: v1.37.2
digest: bd351fd18890
outcomes:
  1 create Deployment: '201'
  2 wait deployment/x: reached
  3 patch deployment/x: '200'
  4 wait deployment/x: reached
  5 wait pods: reached
  6 show replicasets:
  - version: one
    wanted: 3
  - version: two
    wanted: 1
  7 show pods:
  - one
  - one
  - one
  - two
