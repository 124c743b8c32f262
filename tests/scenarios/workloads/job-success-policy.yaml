# A Job that meets its success policy deletes its other pods without counting them.
- create:
    kind: Job
    spec:
      completionMode: Indexed
      completions: 4
      parallelism: 2
      successPolicy: {rules: [{succeededCount: 2}]}
      template: {spec: {schedulerName: none}}
- {wait: pods, until: "length(@) == `2`"}
- {patch: "pods?batch.kubernetes.io/job-completion-index=0", subresource: status, with: {status: {phase: Succeeded}}}
- {wait: pods, until: "length(@) == `3`"}
- {patch: "pods?batch.kubernetes.io/job-completion-index=2", subresource: status, with: {status: {phase: Succeeded}}}
- {wait: job/x, until: Complete}
- {show: job/x, fields: "{labels: metadata.labels, annotations: metadata.annotations, status: status}"}
- show: pods
  fields: "[].metadata.{name: name, labels: labels, annotations: annotations, finalizers: finalizers, owners: ownerReferences}"
- events: job/x
--- # Recorded
kubernetes: v1.37.2
digest: a5835e288aa4
outcomes:
  1 create Job: '201'
  2 wait pods: reached
  3 patch pods?batch.kubernetes.io/job-completion-index=0: '200'
  4 wait pods: reached
  5 patch pods?batch.kubernetes.io/job-completion-index=2: '200'
  6 wait job/x: reached
  7 show job/x:
    annotations: null
    labels:
      batch.kubernetes.io/controller-uid: UID
      batch.kubernetes.io/job-name: x
      controller-uid: UID
      job-name: x
    status:
      completedIndexes: 0,2
      completionTime: TIME
      conditions:
      - lastProbeTime: TIME
        lastTransitionTime: TIME
        message: Matched rules at index 0
        reason: SuccessPolicy
        status: 'True'
        type: SuccessCriteriaMet
      - lastProbeTime: TIME
        lastTransitionTime: TIME
        message: Matched rules at index 0
        reason: SuccessPolicy
        status: 'True'
        type: Complete
      ready: 0
      startTime: TIME
      succeeded: 2
      terminating: 0
      uncountedTerminatedPods: {}
  8 show pods:
  - annotations:
      batch.kubernetes.io/job-completion-index: '0'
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
      batch.kubernetes.io/job-completion-index: '2'
    finalizers: null
    labels:
      batch.kubernetes.io/controller-uid: UID
      batch.kubernetes.io/job-completion-index: '2'
      batch.kubernetes.io/job-name: x
      controller-uid: UID
      job-name: x
    name: x-2-XXXXX
    owners:
    - apiVersion: batch/v1
      blockOwnerDeletion: true
      controller: true
      kind: Job
      name: x
      uid: UID
  9 events job/x:
  - 'Normal Completed: Job completed'
  - 'Normal SuccessfulCreate: Created pod: x-0-XXXXX'
  - 'Normal SuccessfulCreate: Created pod: x-1-XXXXX'
  - 'Normal SuccessfulCreate: Created pod: x-2-XXXXX'
  - 'Normal SuccessfulDelete: Deleted pod: x-1-XXXXX'
