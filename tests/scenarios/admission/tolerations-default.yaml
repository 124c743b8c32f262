# A pod tolerates a lost node for five minutes, unless it has a toleration of its own for that taint.
- create:
    kind: Pod
    metadata: {name: plain}
    spec:
      schedulingGates: [{name: example.com/hold}]
      containers: [{}]
- show: pod/plain
  fields: spec.tolerations
- create:
    kind: Pod
    metadata: {name: own}
    spec:
      schedulingGates: [{name: example.com/hold}]
      tolerations:
      - {key: node.kubernetes.io/unreachable, operator: Exists, effect: NoExecute, tolerationSeconds: 10}
      - {key: node.kubernetes.io/not-ready, operator: Exists, effect: NoSchedule}
      containers: [{}]
- show: pod/own
  fields: spec.tolerations
- create:
    kind: Pod
    metadata: {name: all}
    spec:
      schedulingGates: [{name: example.com/hold}]
      tolerations: [{operator: Exists}]
      containers: [{}]
- show: pod/all
  fields: spec.tolerations
--- # Recorded
kubernetes: v1.37.2
digest: a9b327a88ff9
outcomes:
  1 create Pod: '201'
  2 show pod/plain:
  - effect: NoExecute
    key: node.kubernetes.io/not-ready
    operator: Exists
    tolerationSeconds: 300
  - effect: NoExecute
    key: node.kubernetes.io/unreachable
    operator: Exists
    tolerationSeconds: 300
  3 create Pod: '201'
  4 show pod/own:
  - effect: NoExecute
    key: node.kubernetes.io/unreachable
    operator: Exists
    tolerationSeconds: 10
  - effect: NoSchedule
    key: node.kubernetes.io/not-ready
    operator: Exists
  - effect: NoExecute
    key: node.kubernetes.io/not-ready
    operator: Exists
    tolerationSeconds: 300
  5 create Pod: '201'
  6 show pod/all:
  - operator: Exists
