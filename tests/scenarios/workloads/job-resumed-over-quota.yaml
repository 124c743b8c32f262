# A resumed Job is no longer Suspended, although a quota refuses its pod.
- create: {kind: ResourceQuota, spec: {hard: {pods: "0"}}}
- {wait: resourcequota/x, until: status.used}
- create: {kind: Job, spec: {suspend: true, template: {spec: {schedulerName: none}}}}
- {wait: job/x, until: Suspended}
- {patch: job/x, with: {spec: {suspend: false}}}
- {wait: job/x, until: JobResumed}
- show: job/x
--- # Recorded
kubernetes: v1.37.2
digest: ccb04749fdc0
outcomes:
  1 create ResourceQuota: '201'
  2 wait resourcequota/x: reached
  3 create Job: '201'
  4 wait job/x: reached
  5 patch job/x: '200'
  6 wait job/x: reached
  7 show job/x:
    conditions:
    - 'Suspended=False JobResumed: Job resumed'
    ready: 0
    startTime: TIME
    terminating: 0
    uncountedTerminatedPods: {}
