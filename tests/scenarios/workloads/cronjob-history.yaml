# A CronJob deletes its oldest finished Jobs beyond the history limit, even while it is suspended.
- create: {kind: CronJob, spec: {schedule: "0 0 1 6 *", suspend: true, successfulJobsHistoryLimit: 1, jobTemplate: {spec: {template: {spec: {schedulerName: none}}}}}}
- create:
    kind: Job
    metadata:
      name: first
      ownerReferences: [{apiVersion: batch/v1, kind: CronJob, name: x, uid: "{{cronjob/x metadata.uid}}", controller: true}]
    spec: {completions: 0}
- {wait: job/first, until: Complete}
- create:
    kind: Job
    metadata:
      name: second
      ownerReferences: [{apiVersion: batch/v1, kind: CronJob, name: x, uid: "{{cronjob/x metadata.uid}}", controller: true}]
    spec: {completions: 0}
- {wait: job/first, until: Gone}
- {show: jobs, fields: "[].[metadata.name]"}
- show: cronjob/x
- {events: cronjob/x, reasons: [SuccessfulDelete]}
--- # Recorded
kubernetes: v1.37.2
digest: 73f03cb17f1b
outcomes:
  1 create CronJob: '201'
  2 create Job: '201'
  3 wait job/first: reached
  4 create Job: '201'
  5 wait job/first: reached
  6 show jobs:
  - - second
  7 show cronjob/x:
    lastSuccessfulTime: TIME
  8 events cronjob/x:
  - 'Normal SuccessfulDelete: Deleted job first'
