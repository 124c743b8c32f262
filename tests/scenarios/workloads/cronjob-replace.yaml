# With Replace a time that has come deletes the running Job, and a Job that a user deletes is forgotten.
- create:
    kind: CronJob
    spec:
      schedule: "0 0 1 6 *"
      concurrencyPolicy: Replace
      jobTemplate: {metadata: {labels: {month: june}}, spec: {template: {spec: {schedulerName: none}}}}
- {patch: cronjob/x, subresource: status, with: {status: {lastScheduleTime: "2020-01-01T00:00:00Z"}}}
- {wait: cronjob/x, until: status.active}
- {patch: cronjob/x, with: {spec: {schedule: "0 0 1 7 *", jobTemplate: {metadata: {labels: {month: july}}}}}}
- {patch: cronjob/x, subresource: status, with: {status: {lastScheduleTime: "2020-01-01T00:00:00Z"}}}
- {wait: "jobs?month=july", until: "length(@) == `1`"}
- {show: jobs, fields: "[].[metadata.labels.month]"}
- {delete: jobs, with: {propagationPolicy: Background}}
- {wait: cronjob/x, until: "!(status.active)"}
- {events: cronjob/x, reasons: [SuccessfulCreate, SuccessfulDelete, MissingJob]}
--- # Recorded
kubernetes: v1.37.2
digest: 3f8fbe8664e2
outcomes:
  1 create CronJob: '201'
  2 patch cronjob/x: '200'
  3 wait cronjob/x: reached
  4 patch cronjob/x: '200'
  5 patch cronjob/x: '200'
  6 wait jobs?month=july: reached
  7 show jobs:
  - - july
  8 delete jobs: '200'
  9 wait cronjob/x: reached
  10 events cronjob/x:
  - 'Normal MissingJob: Active job went missing: x-MINUTE'
  - 'Normal SuccessfulCreate: Created job x-MINUTE'
  - 'Normal SuccessfulDelete: Deleted job x-MINUTE'
