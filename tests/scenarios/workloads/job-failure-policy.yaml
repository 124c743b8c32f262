# An exit code that matches a FailJob rule fails the Job without a retry.
- create:
    kind: Job
    spec:
      podFailurePolicy: {rules: [{action: FailJob, onExitCodes: {containerName: c, operator: In, values: [42]}}]}
      template: {spec: {containers: [{run: exit 42}]}}
- {wait: job/x, until: Failed, seconds: 120}
- {show: job/x, fields: "{labels: metadata.labels, annotations: metadata.annotations, status: status}"}
- show: pods
  fields: "[].metadata.{name: name, labels: labels, annotations: annotations, finalizers: finalizers, owners: ownerReferences}"
- events: job/x
--- # Recorded
kubernetes: v1.37.2
digest: ff5c4fdb6843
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
        message: Container c for pod job-failure-policy/x-XXXXX failed with exit code 42 matching FailJob rule at index 0
        reason: PodFailurePolicy
        status: 'True'
        type: FailureTarget
      - lastProbeTime: TIME
        lastTransitionTime: TIME
        message: Container c for pod job-failure-policy/x-XXXXX failed with exit code 42 matching FailJob rule at index 0
        reason: PodFailurePolicy
        status: 'True'
        type: Failed
      failed: 1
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
  5 events job/x:
  - 'Normal SuccessfulCreate: Created pod: x-XXXXX'
  - 'Warning PodFailurePolicy: Container c for pod job-failure-policy/x-XXXXX failed with exit code 42 matching FailJob rule at index 0'
