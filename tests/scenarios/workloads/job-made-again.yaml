# A Job that is deleted and made again under its name at once gets a pod of its own.
- create: {kind: Job, spec: {template: {metadata: {labels: {v: "1"}}, spec: {schedulerName: none}}}}
- {delete: job/x, with: {propagationPolicy: Background}}
- create: {kind: Job, spec: {template: {metadata: {labels: {v: "2"}}, spec: {schedulerName: none}}}}
- {wait: "pods?v=2", until: Pending}
- {show: job/x, fields: "status.[active, failed]"}
--- # Recorded
kubernetes: v1.37.2
digest: ff178d81e6a2
outcomes:
  1 create Job: '201'
  2 delete job/x: '200'
  3 create Job: '201'
  4 wait pods?v=2: reached
  5 show job/x:
  - 1
  - null
