# Of two tolerations that match a NoExecute taint the first decides, so a general one with a time limit gets the pod evicted.
# Report: https://github.com/kubernetes-sigs/aws-fsx-csi-driver/issues/305
- {node: "{{namespace}}-a", taints: [{key: dedicated, value: storage, effect: NoExecute}]}
- create:
    kind: Pod
    metadata: {name: specific-first}
    spec:
      nodeName: "{{namespace}}-a"
      tolerations:
      - {key: dedicated, value: storage, effect: NoExecute}
      - {operator: Exists, effect: NoExecute, tolerationSeconds: 5}
      containers: [{}]
- create:
    kind: Pod
    metadata: {name: general-first}
    spec:
      nodeName: "{{namespace}}-a"
      tolerations:
      - {operator: Exists, effect: NoExecute, tolerationSeconds: 5}
      - {key: dedicated, value: storage, effect: NoExecute}
      containers: [{}]
- {wait: pod/general-first, until: metadata.deletionTimestamp}
- sleep: 10
- show: pods
  fields: "[].{name: metadata.name, deleted: metadata.deletionTimestamp != `null`, why: status.conditions[?type == 'DisruptionTarget'].reason}"
--- # Recorded
kubernetes: v1.37.2
digest: 2457a5ca53d4
outcomes:
  2 create Pod: '201'
  3 create Pod: '201'
  4 wait pod/general-first: reached
  6 show pods:
  - deleted: false
    name: specific-first
    why: null
  - deleted: true
    name: general-first
    why:
    - DeletionByTaintManager
