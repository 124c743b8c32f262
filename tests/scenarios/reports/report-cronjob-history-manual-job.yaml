# A CronJob's history limit removes a Job made by hand only if the Job names it as its controller, not merely as an owner.
# Report: https://github.com/kubernetes/kubernetes/issues/110430
- create:
    kind: CronJob
    spec:
      schedule: "0 0 29 2 *"
      successfulJobsHistoryLimit: 0
      jobTemplate: {spec: {template: {spec: {restartPolicy: Never, containers: [{run: "true"}]}}}}
- create:
    kind: Job
    metadata:
      name: owned
      ownerReferences: [{apiVersion: batch/v1, kind: CronJob, name: x, uid: "{{cronjob/x metadata.uid}}"}]
    spec: {template: {spec: {containers: [{run: "true"}]}}}
- {wait: job/owned, until: Complete, seconds: 120}
- create:
    kind: Job
    metadata:
      name: controlled
      ownerReferences: [{apiVersion: batch/v1, kind: CronJob, name: x, uid: "{{cronjob/x metadata.uid}}", controller: true}]
    spec: {template: {spec: {containers: [{run: "true"}]}}}
- {wait: job/controlled, until: Gone, seconds: 120}
- {show: jobs, fields: "[].[metadata.name, status.succeeded]"}
- {events: cronjob/x, reasons: [UnexpectedJob, SuccessfulDelete]}
--- # Recorded
kubernetes: v1.37.2
digest: 9d33937f79fa
outcomes:
  1 create CronJob: '201'
  2 create Job: '201'
  3 wait job/owned: reached
  4 create Job: '201'
  5 wait job/controlled: reached
  6 show jobs:
  - - owned
    - 1
  7 events cronjob/x:
  - 'Normal SuccessfulDelete: Deleted job controlled'
  - 'Warning UnexpectedJob: Saw a job that the controller did not create or forgot: controlled'
