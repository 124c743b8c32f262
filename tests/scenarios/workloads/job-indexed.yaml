# The pod of an indexed Job finds its index in a variable and in its host name.
- create:
    kind: Job
    spec:
      completionMode: Indexed
      completions: 2
      parallelism: 2
      template: {spec: {containers: [{run: "echo $JOB_COMPLETION_INDEX; hostname"}]}}
- {wait: job/x, until: Complete, seconds: 120}
- {show: job/x, fields: "{labels: metadata.labels, annotations: metadata.annotations, status: status}"}
- show: pods
  fields: "[].metadata.{name: name, labels: labels, annotations: annotations, finalizers: finalizers, owners: ownerReferences}"
- logs: "pods?batch.kubernetes.io/job-completion-index=1"
--- # Recorded
kubernetes: v1.37.2
digest: 1c0b3d6fbb87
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
      completedIndexes: 0,1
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
      succeeded: 2
      terminating: 0
      uncountedTerminatedPods: {}
  4 show pods:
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
      batch.kubernetes.io/job-completion-index: '1'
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
  5 logs pods?batch.kubernetes.io/job-completion-index=1:
  - '1'
  - x-1
