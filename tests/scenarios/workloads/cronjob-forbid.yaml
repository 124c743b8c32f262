# With Forbid a time that has come waits until the running Job has ended.
- create:
    kind: CronJob
    spec:
      schedule: "0 0 1 6 *"
      concurrencyPolicy: Forbid
      jobTemplate: {metadata: {labels: {month: june}}, spec: {template: {spec: {schedulerName: none}}}}
- {patch: cronjob/x, subresource: status, with: {status: {lastScheduleTime: "2020-01-01T00:00:00Z"}}}
- {wait: cronjob/x, until: status.active}
- {patch: cronjob/x, with: {spec: {schedule: "0 0 1 7 *", jobTemplate: {metadata: {labels: {month: july}}}}}}
- {patch: cronjob/x, subresource: status, with: {status: {lastScheduleTime: "2020-01-01T00:00:00Z"}}}
- {wait: events, until: "[?reason == 'JobAlreadyActive']"}
- {show: jobs, fields: "[].[metadata.labels.month]"}
- {wait: pods, until: "length(@) == `1`"}
- {patch: pods, subresource: status, with: {status: {phase: Succeeded}}}
- {wait: jobs, until: "length(@) == `2`"}
- {show: cronjob/x, fields: "{active: length(status.active), success: status.lastSuccessfulTime}"}
- {events: cronjob/x, reasons: [JobAlreadyActive, SawCompletedJob, SuccessfulCreate]}
--- # Recorded
kubernetes: v1.37.2
digest: defc167ddf8c
outcomes:
  1 create CronJob: '201'
  2 patch cronjob/x: '200'
  3 wait cronjob/x: reached
  4 patch cronjob/x: '200'
  5 patch cronjob/x: '200'
  6 wait events: reached
  7 show jobs:
  - - june
  8 wait pods: reached
  9 patch pods: '200'
  10 wait jobs: reached
  11 show cronjob/x:
    active: 1
    success: TIME
  12 events cronjob/x:
  - 'Normal JobAlreadyActive: Not starting job because prior execution is running and concurrency policy is Forbid'
  - 'Normal SawCompletedJob: Saw completed job: x-MINUTE, condition: Complete'
  - 'Normal SuccessfulCreate: Created job x-MINUTE'
