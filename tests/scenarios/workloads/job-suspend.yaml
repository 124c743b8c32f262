# Suspending a Job deletes its pod without counting it, and lets the pod's placement be changed.
- create: {kind: Job, spec: {suspend: true, template: {spec: {schedulerName: none}}}}
- {wait: job/x, until: Suspended}
- show: job/x
- {patch: job/x, with: {spec: {suspend: false}}}
- {wait: pods, until: "length(@) == `1`"}
- patch: pods
  subresource: status
  with: {status: {phase: Running, conditions: [{type: Ready, status: "True", lastTransitionTime: "2020-01-01T00:00:00Z"}]}}
- {wait: job/x, until: "status.ready == `1`"}
- show: job/x
- {patch: job/x, with: {spec: {template: {spec: {nodeSelector: {disk: ssd}}}}}}
- {patch: job/x, with: {spec: {suspend: true}}}
- {wait: job/x, until: Suspended}
- {wait: pods, until: "length(@) == `0`"}
- {show: job/x, fields: "{labels: metadata.labels, annotations: metadata.annotations, status: status}"}
- {patch: job/x, with: {spec: {template: {spec: {nodeSelector: {disk: ssd}}}}}}
- events: job/x
--- # Recorded
kubernetes: v1.37.2
digest: eca65d20a27e
outcomes:
  1 create Job: '201'
  2 wait job/x: reached
  3 show job/x:
    conditions:
    - 'Suspended=True JobSuspended: Job suspended'
    ready: 0
    terminating: 0
    uncountedTerminatedPods: {}
  4 patch job/x: '200'
  5 wait pods: reached
  6 patch pods: '200'
  7 wait job/x: reached
  8 show job/x:
    active: 1
    conditions:
    - 'Suspended=False JobResumed: Job resumed'
    ready: 1
    startTime: TIME
    terminating: 0
    uncountedTerminatedPods: {}
  9 patch job/x: 422 spec.template
  10 patch job/x: '200'
  11 wait job/x: reached
  12 wait pods: reached
  13 show job/x:
    annotations: null
    labels:
      batch.kubernetes.io/controller-uid: UID
      batch.kubernetes.io/job-name: x
      controller-uid: UID
      job-name: x
    status:
      conditions:
      - lastProbeTime: TIME
        lastTransitionTime: TIME
        message: Job suspended
        reason: JobSuspended
        status: 'True'
        type: Suspended
      ready: 0
      terminating: 0
      uncountedTerminatedPods: {}
  14 patch job/x: '200'
  15 events job/x:
  - 'Normal Resumed: Job resumed'
  - 'Normal SuccessfulCreate: Created pod: x-XXXXX'
  - 'Normal SuccessfulDelete: Deleted pod: x-XXXXX'
  - 'Normal Suspended: Job suspended'
