# A schedule that never comes gives a warning, and a change of the schedule does not by itself start a Job for a past time.
- create: {kind: CronJob, spec: {schedule: "0 0 31 2 *", jobTemplate: {spec: {template: {spec: {schedulerName: none}}}}}}
- {patch: cronjob/x, subresource: status, with: {status: {lastScheduleTime: "2020-01-01T00:00:00Z"}}}
- {wait: events, until: "[?reason == 'InvalidSchedule']"}
- events: cronjob/x
- sleep: 3
- {patch: cronjob/x, with: {spec: {schedule: "0 0 1 6 *"}}}
- sleep: 5
- show: jobs
- {patch: cronjob/x, with: {metadata: {labels: {look: again}}}}
- {wait: jobs, until: "length(@) == `1`"}
--- # Recorded
kubernetes: v1.37.2
digest: 6e2a0d75b524
outcomes:
  1 create CronJob: '201'
  2 patch cronjob/x: '200'
  3 wait events: reached
  4 events cronjob/x:
  - 'Warning InvalidSchedule: invalid schedule: 0 0 31 2 * : time difference between two schedules is less than 1 second'
  6 patch cronjob/x: '200'
  8 show jobs: []
  9 patch cronjob/x: '200'
  10 wait jobs: reached
