# A Job past activeDeadlineSeconds deletes its pod, counts it as failed, and fails.
- create: {kind: Job, spec: {activeDeadlineSeconds: 3, template: {spec: {schedulerName: none}}}}
- {wait: job/x, until: Failed}
- {show: job/x, fields: "{labels: metadata.labels, annotations: metadata.annotations, status: status}"}
- show: pods
- events: job/x
--- # Recorded
kubernetes: v1.37.2
digest: 55dc5d49f52b
outcomes:
  1 create Job: '201'
  2 wait job/x: reached
  3 show job/x:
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
        message: Job was active longer than specified deadline
        reason: DeadlineExceeded
        status: 'True'
        type: FailureTarget
      - lastProbeTime: TIME
        lastTransitionTime: TIME
        message: Job was active longer than specified deadline
        reason: DeadlineExceeded
        status: 'True'
        type: Failed
      failed: 1
      ready: 0
      startTime: TIME
      terminating: 0
      uncountedTerminatedPods: {}
  4 show pods: []
  5 events job/x:
  - 'Normal SuccessfulCreate: Created pod: x-XXXXX'
  - 'Normal SuccessfulDelete: Deleted pod: x-XXXXX'
  - 'Warning DeadlineExceeded: Job was active longer than specified deadline'
