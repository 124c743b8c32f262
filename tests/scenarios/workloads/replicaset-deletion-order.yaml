# A ReplicaSet adopts matching pods, and deletes first the unready, then the cheap, then the one with a restarted sidecar.
- create: {kind: Pod, metadata: {name: plain, labels: {app: x}}, spec: {schedulerName: none}}
- create:
    kind: Pod
    metadata: {name: restarted, labels: {app: x}}
    spec: {schedulerName: none, initContainers: [{restartPolicy: Always}]}
- create:
    kind: Pod
    metadata: {name: cheap, labels: {app: x}, annotations: {controller.kubernetes.io/pod-deletion-cost: "-1"}}
    spec: {schedulerName: none}
- create: {kind: Pod, metadata: {name: unready, labels: {app: x}}, spec: {schedulerName: none}}
- patch: pod/plain
  subresource: status
  with: &ready {status: {phase: Running, conditions: [{type: Ready, status: "True", lastTransitionTime: "2020-01-01T00:00:00Z"}]}}
- {patch: pod/restarted, subresource: status, with: *ready}
- {patch: pod/cheap, subresource: status, with: *ready}
- patch: pod/restarted
  subresource: status
  with: {status: {initContainerStatuses: [{name: i, image: "balsa/busybox:1", imageID: "", ready: true, restartCount: 3}]}}
- create: {kind: ReplicaSet, spec: {replicas: 4, template: {spec: {schedulerName: none}}}}
- {wait: replicaset/x, until: "status.[replicas, readyReplicas] == `[4, 3]`"}
- {patch: replicaset/x, with: {spec: {replicas: 3}}}
- {wait: pod/unready, until: Gone}
- {patch: replicaset/x, with: {spec: {replicas: 2}}}
- {wait: pod/cheap, until: Gone}
- {patch: replicaset/x, with: {spec: {replicas: 1}}}
- {wait: pod/restarted, until: Gone}
- show: pods
  fields: "[].metadata.{name: name, labels: labels, annotations: annotations, finalizers: finalizers, owners: ownerReferences}"
- show: replicaset/x
- events: replicaset/x
--- # Recorded
kubernetes: v1.37.2
digest: 2d838c2db94f
outcomes:
  1 create Pod: '201'
  2 create Pod: '201'
  3 create Pod: '201'
  4 create Pod: '201'
  5 patch pod/plain: '200'
  6 patch pod/restarted: '200'
  7 patch pod/cheap: '200'
  8 patch pod/restarted: '200'
  9 create ReplicaSet: '201'
  10 wait replicaset/x: reached
  11 patch replicaset/x: '200'
  12 wait pod/unready: reached
  13 patch replicaset/x: '200'
  14 wait pod/cheap: reached
  15 patch replicaset/x: '200'
  16 wait pod/restarted: reached
  17 show pods:
  - annotations: null
    finalizers: null
    labels:
      app: x
    name: plain
    owners:
    - apiVersion: apps/v1
      blockOwnerDeletion: true
      controller: true
      kind: ReplicaSet
      name: x
      uid: UID
  18 show replicaset/x:
    availableReplicas: 1
    fullyLabeledReplicas: 1
    observedGeneration: 4
    readyReplicas: 1
    replicas: 1
    terminatingReplicas: 0
  19 events replicaset/x:
  - 'Normal SuccessfulDelete: Deleted pod: cheap'
  - 'Normal SuccessfulDelete: Deleted pod: restarted'
  - 'Normal SuccessfulDelete: Deleted pod: unready'
