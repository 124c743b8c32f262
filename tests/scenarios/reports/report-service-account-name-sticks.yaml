# Removing serviceAccountName from a template has no effect as long as the old field serviceAccount still holds the name.
# Report: https://github.com/kubernetes/kubernetes/issues/72519
- create: {kind: ServiceAccount, metadata: {name: worker}}
- create:
    kind: Deployment
    spec:
      strategy: {type: Recreate}
      template: {spec: {schedulerName: none, serviceAccountName: worker}}
- {wait: pods, until: "length(@) == `1`"}
- {patch: deployment/x, with: {spec: {template: {spec: {serviceAccountName: null}}}}}
- {show: deployment/x, fields: "spec.template.spec.{name: serviceAccountName, old: serviceAccount}"}
- {show: pods, fields: "[].spec.serviceAccountName"}
- {patch: deployment/x, with: {spec: {template: {spec: {serviceAccountName: null, serviceAccount: null}}}}}
- {show: deployment/x, fields: "spec.template.spec.{name: serviceAccountName, old: serviceAccount}"}
- {wait: pods, until: "length(@) == `1` && [0].spec.serviceAccountName == 'default'"}
--- # Recorded
kubernetes: v1.37.2
digest: a74bb28c4670
outcomes:
  1 create ServiceAccount: '201'
  2 create Deployment: '201'
  3 wait pods: reached
  4 patch deployment/x: '200'
  5 show deployment/x:
    name: worker
    old: worker
  6 show pods:
  - worker
  7 patch deployment/x: '200'
  8 show deployment/x:
    name: null
    old: null
  9 wait pods: reached
