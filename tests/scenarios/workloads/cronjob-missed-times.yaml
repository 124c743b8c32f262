# Missed times start nothing after the starting deadline, and without one a single Job for the last of them.
- create:
    kind: CronJob
    spec: {schedule: "0 0 1 6 *", timeZone: Asia/Kolkata, startingDeadlineSeconds: 10, jobTemplate: {spec: {template: {spec: {schedulerName: none}}}}}
- {patch: cronjob/x, subresource: status, with: {status: {lastScheduleTime: "1910-01-01T00:00:00Z"}}}
- sleep: 5
- show: jobs
- {patch: cronjob/x, with: {spec: {startingDeadlineSeconds: null}}}
- {wait: cronjob/x, until: status.active}
- show: jobs
  fields: >-
    [].ends_with(metadata.annotations."batch.kubernetes.io/cronjob-scheduled-timestamp", '-06-01T00:00:00+05:30')
- {events: cronjob/x, reasons: [TooManyMissedTimes, MissSchedule]}
--- # Recorded
kubernetes: v1.37.2
digest: abb9abbedaa1
outcomes:
  1 create CronJob: '201'
  2 patch cronjob/x: '200'
  4 show jobs: []
  5 patch cronjob/x: '200'
  6 wait cronjob/x: reached
  7 show jobs:
  - true
  8 events cronjob/x:
  - 'Warning TooManyMissedTimes: too many missed start times. Set or decrease .spec.startingDeadlineSeconds or check clock skew'
