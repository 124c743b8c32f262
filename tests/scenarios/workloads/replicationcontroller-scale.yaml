# A ReplicationController counts its pods, and deletes the unready one when it shrinks.
- create:
    kind: ReplicationController
    spec: {replicas: 2, selector: {app: x}, template: {metadata: {labels: {app: x}}, spec: {schedulerName: none}}}
- {wait: pods, until: "length(@) == `2`"}
- patch: pods
  subresource: status
  with: {status: {phase: Running, conditions: [{type: Ready, status: "True", lastTransitionTime: "2020-01-01T00:00:00Z"}]}}
- {wait: replicationcontroller/x, until: "status.[replicas, availableReplicas] == `[2, 1]`"}
- show: replicationcontroller/x
- {patch: replicationcontroller/x, with: {spec: {replicas: 1}}}
- {wait: replicationcontroller/x, until: "status.replicas == `1`"}
- show: replicationcontroller/x
- show: pods
  fields: "[].metadata.{name: name, labels: labels, annotations: annotations, finalizers: finalizers, owners: ownerReferences}"
- events: replicationcontroller/x
- {wait: events, until: "[?source.component == 'replication-controller' && reportingComponent == source.component]"}
--- # Recorded
kubernetes: v1.37.2
digest: 4406392ea34a
outcomes:
  1 create ReplicationController: '201'
  2 wait pods: reached
  3 patch pods: '200'
  4 wait replicationcontroller/x: reached
  5 show replicationcontroller/x:
    availableReplicas: 1
    fullyLabeledReplicas: 2
    observedGeneration: 1
    readyReplicas: 1
    replicas: 2
  6 patch replicationcontroller/x: '200'
  7 wait replicationcontroller/x: reached
  8 show replicationcontroller/x:
    availableReplicas: 1
    fullyLabeledReplicas: 1
    observedGeneration: 2
    readyReplicas: 1
    replicas: 1
  9 show pods:
  - annotations: null
    finalizers: null
    labels:
      app: x
    name: x-XXXXX
    owners:
    - apiVersion: v1
      blockOwnerDeletion: true
      controller: true
      kind: ReplicationController
      name: x
      uid: UID
  10 events replicationcontroller/x:
  - 'Normal SuccessfulCreate: Created pod: x-XXXXX'
  - 'Normal SuccessfulDelete: Deleted pod: x-XXXXX'
  11 wait events: reached
