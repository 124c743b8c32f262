# With OnDelete a DaemonSet keeps its pod, whose revision stays and counts towards the history limit.
- create: {kind: DaemonSet, spec: {revisionHistoryLimit: 1, updateStrategy: {type: OnDelete}, template: {spec: {schedulerName: none}}}}
- {wait: daemonset/x, until: "status.currentNumberScheduled == `1`"}
- {patch: daemonset/x, with: {spec: {template: {metadata: {labels: {v: "2"}}}}}}
- {wait: controllerrevisions, until: "length(@) == `2`"}
- {patch: daemonset/x, with: {spec: {template: {metadata: {labels: {v: "3"}}}}}}
- {wait: daemonset/x, until: "status.observedGeneration == `3`"}
- show: controllerrevisions
  fields: >-
    [].{name: metadata.name, labels: metadata.labels, annotations: metadata.annotations, owners: metadata.ownerReferences,
    revision: revision}
- show: pods
  fields: "[].metadata.{name: name, labels: labels, annotations: annotations, finalizers: finalizers, owners: ownerReferences}"
- show: daemonset/x
--- # Recorded
kubernetes: v1.37.2
digest: b20db434f480
outcomes:
  1 create DaemonSet: '201'
  2 wait daemonset/x: reached
  3 patch daemonset/x: '200'
  4 wait controllerrevisions: reached
  5 patch daemonset/x: '200'
  6 wait daemonset/x: reached
  7 show controllerrevisions:
  - annotations:
      deprecated.daemonset.template.generation: '1'
    labels:
      app: x
      controller-revision-hash: HASH
    name: x-HASH
    owners:
    - apiVersion: apps/v1
      blockOwnerDeletion: true
      controller: true
      kind: DaemonSet
      name: x
      uid: UID
    revision: 1
  - annotations:
      deprecated.daemonset.template.generation: '3'
    labels:
      app: x
      controller-revision-hash: HASH
      v: '3'
    name: x-HASH
    owners:
    - apiVersion: apps/v1
      blockOwnerDeletion: true
      controller: true
      kind: DaemonSet
      name: x
      uid: UID
    revision: 3
  8 show pods:
  - annotations: null
    finalizers: null
    labels:
      app: x
      controller-revision-hash: HASH
      pod-template-generation: '1'
    name: x-XXXXX
    owners:
    - apiVersion: apps/v1
      blockOwnerDeletion: true
      controller: true
      kind: DaemonSet
      name: x
      uid: UID
  9 show daemonset/x:
    currentNumberScheduled: 1
    desiredNumberScheduled: 1
    numberMisscheduled: 0
    numberReady: 0
    numberUnavailable: 1
    observedGeneration: 3
