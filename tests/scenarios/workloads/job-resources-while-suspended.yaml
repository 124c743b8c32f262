# A suspended Job may get other resources but no other image, and a running one neither.
- create: {kind: Job, spec: {suspend: true, template: {spec: {schedulerName: none}}}}
- {wait: job/x, until: Suspended}
- {patch: job/x, with: {spec: {template: {spec: {containers: [{name: c, resources: {requests: {cpu: 5m}}}]}}}}}
- {patch: job/x, with: {spec: {template: {spec: {containers: [{name: c, image: "balsa/busybox:2"}]}}}}}
- {patch: job/x, with: {spec: {suspend: false}}}
- {wait: job/x, until: "status.active == `1`"}
- {show: pods, fields: "[].spec.containers[0].[image, resources]"}
- {patch: job/x, with: {spec: {template: {spec: {containers: [{name: c, resources: {requests: {cpu: 6m}}}]}}}}}
--- # Recorded
kubernetes: v1.37.2
digest: b1f13f1db06a
outcomes:
  1 create Job: '201'
  2 wait job/x: reached
  3 patch job/x: '200'
  4 patch job/x: 422 spec.template.spec
  5 patch job/x: '200'
  6 wait job/x: reached
  7 show pods:
  - - balsa/busybox:1
    - requests:
        cpu: 5m
  8 patch job/x: 422 spec.template
