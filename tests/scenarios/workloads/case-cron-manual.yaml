# Replace leaves a running Job alone that was started by hand from the CronJob.
- create:
    kind: CronJob
    spec:
      schedule: "0 0 1 6 *"
      concurrencyPolicy: Replace
      jobTemplate: {metadata: {labels: {month: june}}, spec: {template: {spec: {schedulerName: none}}}}
- create:
    kind: Job
    metadata:
      name: by-hand
      annotations: {cronjob.kubernetes.io/instantiate: manual}
      ownerReferences: [{apiVersion: batch/v1, kind: CronJob, name: x, uid: "{{cronjob/x metadata.uid}}", controller: true}]
    spec: {template: {spec: {schedulerName: none}}}
- {wait: events, until: "[?reason == 'UnexpectedJob']"}
- {patch: cronjob/x, subresource: status, with: {status: {lastScheduleTime: "2020-01-01T00:00:00Z"}}}
- {wait: cronjob/x, until: status.active}
- {show: jobs, fields: "[].[metadata.name == 'by-hand', metadata.deletionTimestamp, status.active]"}
- {events: cronjob/x, reasons: [SuccessfulCreate, SuccessfulDelete]}
--- # Recorded
kubernetes: v1.37.2
digest: 25a22de058ff
outcomes:
  1 create CronJob: '201'
  2 create Job: '201'
  3 wait events: reached
  4 patch cronjob/x: '200'
  5 wait cronjob/x: reached
  6 show jobs:
  - - false
    - null
    - 1
  - - true
    - null
    - 1
  7 events cronjob/x:
  - 'Normal SuccessfulCreate: Created job x-MINUTE'
