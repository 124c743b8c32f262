# Under Forbid, a Job whose image cannot be pulled holds back later runs, even after the CronJob has been corrected.
# Report: https://github.com/kubernetes/kubernetes/issues/58748
- create:
    kind: CronJob
    spec:
      schedule: "* * * * *"
      concurrencyPolicy: Forbid
      jobTemplate: {spec: {template: {spec: {restartPolicy: Never, containers: [{image: "127.0.0.1:1/absent:1", run: "true"}]}}}}
- {wait: cronjob/x, until: status.active, seconds: 120}
- {wait: pods, until: ImagePullBackOff, seconds: 120}
- {patch: cronjob/x, with: {spec: {jobTemplate: {spec: {template: {spec: {containers: [{name: c, image: "balsa/busybox:1"}]}}}}}}}
# Long enough for the next run to be due.
- sleep: 70
- {show: jobs, fields: "[].{image: spec.template.spec.containers[0].image, active: status.active, succeeded: status.succeeded}"}
- {show: cronjob/x, fields: "length(not_null(status.active, `[]`))"}
- {events: cronjob/x, reasons: [JobAlreadyActive]}
--- # Recorded
kubernetes: v1.37.2
digest: 48791c8d5d5f
outcomes:
  1 create CronJob: '201'
  2 wait cronjob/x: reached
  3 wait pods: reached
  4 patch cronjob/x: '200'
  6 show jobs:
  - active: 1
    image: 127.0.0.1:1/absent:1
    succeeded: null
  7 show cronjob/x: 1
  8 events cronjob/x:
  - 'Normal JobAlreadyActive: Not starting job because prior execution is running and concurrency policy is Forbid'
