# A DaemonSet binds a pod to the node by affinity, adds tolerations, and replaces the pod with one of a new revision.
- create: {kind: DaemonSet}
- {wait: daemonset/x, until: "status.numberAvailable == `1`"}
- {patch: daemonset/x, with: {spec: {template: {metadata: {labels: {v: "2"}}}}}}
- wait: daemonset/x
  until: "status.[observedGeneration, updatedNumberScheduled, numberAvailable] == `[2, 1, 1]`"
  seconds: 120
- {wait: pods, until: "length(@) == `1`"}
- {show: daemonset/x, fields: "{annotations: metadata.annotations, status: status}"}
- show: pods
  fields: "[].metadata.{name: name, labels: labels, annotations: annotations, finalizers: finalizers, owners: ownerReferences}"
- {show: pods, fields: "[].spec.{affinity: affinity, tolerations: tolerations}"}
- show: controllerrevisions
  fields: >-
    [].{name: metadata.name, labels: metadata.labels, annotations: metadata.annotations, owners: metadata.ownerReferences,
    revision: revision}
- events: daemonset/x
- {wait: events, until: "[?source.component == 'daemonset-controller' && reportingComponent == source.component]"}
--- # Recorded
kubernetes: v1.37.2
digest: 99e7bdb37961
outcomes:
  1 create DaemonSet: '201'
  2 wait daemonset/x: reached
  3 patch daemonset/x: '200'
  4 wait daemonset/x: reached
  5 wait pods: reached
  6 show daemonset/x:
    annotations:
      deprecated.daemonset.template.generation: '2'
    status:
      currentNumberScheduled: 1
      desiredNumberScheduled: 1
      numberAvailable: 1
      numberMisscheduled: 0
      numberReady: 1
      observedGeneration: 2
      updatedNumberScheduled: 1
  7 show pods:
  - annotations: null
    finalizers: null
    labels:
      app: x
      controller-revision-hash: HASH
      pod-template-generation: '2'
      v: '2'
    name: x-XXXXX
    owners:
    - apiVersion: apps/v1
      blockOwnerDeletion: true
      controller: true
      kind: DaemonSet
      name: x
      uid: UID
  8 show pods:
  - affinity:
      nodeAffinity:
        requiredDuringSchedulingIgnoredDuringExecution:
          nodeSelectorTerms:
          - matchFields:
            - key: metadata.name
              operator: In
              values:
              - NODE
    tolerations:
    - effect: NoExecute
      key: node.kubernetes.io/not-ready
      operator: Exists
    - effect: NoExecute
      key: node.kubernetes.io/unreachable
      operator: Exists
    - effect: NoSchedule
      key: node.kubernetes.io/disk-pressure
      operator: Exists
    - effect: NoSchedule
      key: node.kubernetes.io/memory-pressure
      operator: Exists
    - effect: NoSchedule
      key: node.kubernetes.io/pid-pressure
      operator: Exists
    - effect: NoSchedule
      key: node.kubernetes.io/unschedulable
      operator: Exists
  9 show controllerrevisions:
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
      deprecated.daemonset.template.generation: '2'
    labels:
      app: x
      controller-revision-hash: HASH
      v: '2'
    name: x-HASH
    owners:
    - apiVersion: apps/v1
      blockOwnerDeletion: true
      controller: true
      kind: DaemonSet
      name: x
      uid: UID
    revision: 2
  10 events daemonset/x:
  - 'Normal SuccessfulCreate: Created pod: x-XXXXX'
  - 'Normal SuccessfulDelete: Deleted pod: x-XXXXX'
  11 wait events: reached
