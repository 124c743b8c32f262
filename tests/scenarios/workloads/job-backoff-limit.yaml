# A Job fails when more pods have failed than its backoffLimit.
- create: {kind: Job, spec: {backoffLimit: 1, template: {spec: {containers: [{run: exit 3}]}}}}
- {wait: job/x, until: Failed, seconds: 180}
- {show: job/x, fields: "{labels: metadata.labels, annotations: metadata.annotations, status: status}"}
- show: pods
  fields: "[].metadata.{name: name, labels: labels, annotations: annotations, finalizers: finalizers, owners: ownerReferences}"
- events: job/x
--- # Recorded
kubernetes: v1.37.2
digest: 059d8bc9b723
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
        message: Job has reached the specified backoff limit
        reason: BackoffLimitExceeded
        status: 'True'
        type: FailureTarget
      - lastProbeTime: TIME
        lastTransitionTime: TIME
        message: Job has reached the specified backoff limit
        reason: BackoffLimitExceeded
        status: 'True'
        type: Failed
      failed: 2
      ready: 0
      startTime: TIME
      terminating: 0
      uncountedTerminatedPods: {}
  4 show pods:
  - annotations: null
    finalizers: null
    labels:
      batch.kubernetes.io/controller-uid: UID
      batch.kubernetes.io/job-name: x
      controller-uid: UID
      job-name: x
    name: x-XXXXX
    owners:
    - apiVersion: batch/v1
      blockOwnerDeletion: true
      controller: true
      kind: Job
      name: x
      uid: UID
  - annotations: null
    finalizers: null
    labels:
      batch.kubernetes.io/controller-uid: UID
      batch.kubernetes.io/job-name: x
      controller-uid: UID
      job-name: x
    name: x-XXXXX
    owners:
    - apiVersion: batch/v1
      blockOwnerDeletion: true
      controller: true
      kind: Job
      name: x
      uid: UID
  5 events job/x:
  - 'Normal SuccessfulCreate: Created pod: x-XXXXX'
  - 'Warning BackoffLimitExceeded: Job has reached the specified backoff limit'
