# An index is retried up to its own limit, and the Job fails only when the other indexes have ended too.
- create:
    kind: Job
    spec: {completionMode: Indexed, completions: 2, parallelism: 2, backoffLimitPerIndex: 1, maxFailedIndexes: 2, template: {spec: {schedulerName: none}}}
- {wait: pods, until: "length(@) == `2`"}
- {patch: "pods?batch.kubernetes.io/job-completion-index=0", with: {metadata: {labels: {marked: "yes"}}}}
- {patch: "pods?marked", subresource: status, with: {status: {phase: Failed}}}
- {wait: pods, until: "length(@) == `3`"}
- {patch: "pods?batch.kubernetes.io/job-completion-index=0,!marked", subresource: status, with: {status: {phase: Failed}}}
- {wait: job/x, until: "status.failed == `2`"}
- show: job/x
- {patch: "pods?batch.kubernetes.io/job-completion-index=1", subresource: status, with: {status: {phase: Succeeded}}}
- {wait: job/x, until: Failed}
- {show: job/x, fields: "{labels: metadata.labels, annotations: metadata.annotations, status: status}"}
- show: pods
  fields: "[].metadata.{name: name, labels: labels, annotations: annotations, finalizers: finalizers, owners: ownerReferences}"
- events: job/x
--- # Recorded
kubernetes: v1.37.2
digest: e13944236802
outcomes:
  1 create Job: '201'
  2 wait pods: reached
  3 patch pods?batch.kubernetes.io/job-completion-index=0: '200'
  4 patch pods?marked: '200'
  5 wait pods: reached
  6 patch pods?batch.kubernetes.io/job-completion-index=0,!marked: '200'
  7 wait job/x: reached
  8 show job/x:
    active: 1
    failed: 2
    failedIndexes: '0'
    ready: 0
    startTime: TIME
    terminating: 0
    uncountedTerminatedPods: {}
  9 patch pods?batch.kubernetes.io/job-completion-index=1: '200'
  10 wait job/x: reached
  11 show job/x:
    annotations: null
    labels:
      batch.kubernetes.io/controller-uid: UID
      batch.kubernetes.io/job-name: x
      controller-uid: UID
      job-name: x
    status:
      completedIndexes: '1'
      conditions:
      - lastProbeTime: TIME
        lastTransitionTime: TIME
        message: Job has failed indexes
        reason: FailedIndexes
        status: 'True'
        type: FailureTarget
      - lastProbeTime: TIME
        lastTransitionTime: TIME
        message: Job has failed indexes
        reason: FailedIndexes
        status: 'True'
        type: Failed
      failed: 2
      failedIndexes: '0'
      ready: 0
      startTime: TIME
      succeeded: 1
      terminating: 0
      uncountedTerminatedPods: {}
  12 show pods:
  - annotations:
      batch.kubernetes.io/job-completion-index: '0'
      batch.kubernetes.io/job-index-failure-count: '0'
    finalizers: null
    labels:
      batch.kubernetes.io/controller-uid: UID
      batch.kubernetes.io/job-completion-index: '0'
      batch.kubernetes.io/job-name: x
      controller-uid: UID
      job-name: x
      marked: 'yes'
    name: x-0-XXXXX
    owners:
    - apiVersion: batch/v1
      blockOwnerDeletion: true
      controller: true
      kind: Job
      name: x
      uid: UID
  - annotations:
      batch.kubernetes.io/job-completion-index: '0'
      batch.kubernetes.io/job-index-failure-count: '1'
    finalizers: null
    labels:
      batch.kubernetes.io/controller-uid: UID
      batch.kubernetes.io/job-completion-index: '0'
      batch.kubernetes.io/job-name: x
      controller-uid: UID
      job-name: x
    name: x-0-XXXXX
    owners:
    - apiVersion: batch/v1
      blockOwnerDeletion: true
      controller: true
      kind: Job
      name: x
      uid: UID
  - annotations:
      batch.kubernetes.io/job-completion-index: '1'
      batch.kubernetes.io/job-index-failure-count: '0'
    finalizers: null
    labels:
      batch.kubernetes.io/controller-uid: UID
      batch.kubernetes.io/job-completion-index: '1'
      batch.kubernetes.io/job-name: x
      controller-uid: UID
      job-name: x
    name: x-1-XXXXX
    owners:
    - apiVersion: batch/v1
      blockOwnerDeletion: true
      controller: true
      kind: Job
      name: x
      uid: UID
  13 events job/x:
  - 'Normal SuccessfulCreate: Created pod: x-0-XXXXX'
  - 'Normal SuccessfulCreate: Created pod: x-1-XXXXX'
  - 'Warning FailedIndexes: Job has failed indexes'
