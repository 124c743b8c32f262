# A CronJob starts a Job at the next minute, and records its success.
- create:
    kind: CronJob
    spec:
      schedule: "* * * * *"
      concurrencyPolicy: Forbid
      jobTemplate: {metadata: {labels: {from: template}}, spec: {template: {spec: {containers: [{run: "true"}]}}}}
- {wait: cronjob/x, until: status.lastScheduleTime, seconds: 90}
- {patch: cronjob/x, with: {spec: {suspend: true}}}
- {wait: cronjob/x, until: status.lastSuccessfulTime, seconds: 120}
- show: cronjob/x
- show: jobs
  fields: "[].metadata.{name: name, labels: labels, annotations: annotations, finalizers: finalizers, owners: ownerReferences}"
- show: jobs
- events: cronjob/x
- {wait: events, until: "[?source.component == 'cronjob-controller' && reportingComponent == source.component]"}
--- # Recorded
kubernetes: v1.37.2
digest: f580db335122
outcomes:
  1 create CronJob: '201'
  2 wait cronjob/x: reached
  3 patch cronjob/x: '200'
  4 wait cronjob/x: reached
  5 show cronjob/x:
    lastScheduleTime: TIME
    lastSuccessfulTime: TIME
  6 show jobs:
  - annotations:
      batch.kubernetes.io/cronjob-scheduled-timestamp: TIME
    finalizers: null
    labels:
      from: template
    name: x-MINUTE
    owners:
    - apiVersion: batch/v1
      blockOwnerDeletion: true
      controller: true
      kind: CronJob
      name: x
      uid: UID
  7 show jobs:
  - completionTime: TIME
    conditions:
    - 'Complete=True CompletionsReached: Reached expected number of succeeded pods'
    - 'SuccessCriteriaMet=True CompletionsReached: Reached expected number of succeeded pods'
    ready: 0
    startTime: TIME
    succeeded: 1
    terminating: 0
    uncountedTerminatedPods: {}
  8 events cronjob/x:
  - 'Normal SawCompletedJob: Saw completed job: x-MINUTE, condition: Complete'
  - 'Normal SuccessfulCreate: Created job x-MINUTE'
  9 wait events: reached
