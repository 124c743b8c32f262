# A Job runs pods until enough have succeeded, and takes its finalizer off each.
- create: {kind: Job, spec: {completions: 3, parallelism: 2, template: {spec: {containers: [{run: "true"}]}}}}
- {wait: job/x, until: Complete, seconds: 180}
- {show: job/x, fields: "{labels: metadata.labels, annotations: metadata.annotations, status: status}"}
- show: pods
  fields: "[].metadata.{name: name, labels: labels, annotations: annotations, finalizers: finalizers, owners: ownerReferences}"
- events: job/x
- {wait: events, until: "[?source.component == 'job-controller' && reportingComponent == source.component]"}
--- # Recorded
kubernetes: v1.37.2
digest: 36cbfe7ff5b9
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
      completionTime: TIME
      conditions:
      - lastProbeTime: TIME
        lastTransitionTime: TIME
        message: Reached expected number of succeeded pods
        reason: CompletionsReached
        status: 'True'
        type: SuccessCriteriaMet
      - lastProbeTime: TIME
        lastTransitionTime: TIME
        message: Reached expected number of succeeded pods
        reason: CompletionsReached
        status: 'True'
        type: Complete
      ready: 0
      startTime: TIME
      succeeded: 3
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
  - 'Normal Completed: Job completed'
  - 'Normal SuccessfulCreate: Created pod: x-XXXXX'
  6 wait events: reached
