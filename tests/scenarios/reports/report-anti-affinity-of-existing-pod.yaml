# A pod is kept off a node by the anti-affinity of a pod that is already there, even if nothing there matches its own rules.
# Report: https://github.com/kubernetes/kubernetes/issues/126632
- {node: "{{namespace}}-a", labels: {pool: apart, slot: a}}
- create:
    kind: Pod
    metadata: {name: first}
    spec:
      nodeSelector: {pool: apart}
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
          - {topologyKey: slot, labelSelector: {matchLabels: {role: noisy}}}
      containers: [{}]
- {wait: pod/first, until: PodScheduled}
- create:
    kind: Pod
    metadata: {name: unlabelled}
    spec:
      nodeSelector: {pool: apart}
      affinity: {podAntiAffinity: {requiredDuringSchedulingIgnoredDuringExecution: [{topologyKey: slot, labelSelector: {matchLabels: {role: noisy}}}]}}
      containers: [{}]
- {wait: pod/unlabelled, until: PodScheduled}
- create:
    kind: Pod
    metadata: {name: noisy, labels: {role: noisy}}
    spec:
      nodeSelector: {pool: apart}
      affinity: {podAntiAffinity: {requiredDuringSchedulingIgnoredDuringExecution: [{topologyKey: slot, labelSelector: {matchLabels: {role: noisy}}}]}}
      containers: [{}]
- {wait: pod/noisy, until: Unschedulable}
- show: pod/noisy
--- # Recorded
kubernetes: v1.37.2
digest: 8aeba758d083
outcomes:
  2 create Pod: '201'
  3 wait pod/first: reached
  4 create Pod: '201'
  5 wait pod/unlabelled: reached
  6 create Pod: '201'
  7 wait pod/noisy: reached
  8 show pod/noisy:
    conditions:
    - 'PodScheduled=False Unschedulable: 0/2 nodes are available: 1 node(s) didn''t match Pod''s node affinity/selector, 1 node(s) didn''t satisfy existing pods anti-affinity rules. preemption: 0/2 nodes are available: 1 No preemption victims found for incoming pod, 1 Preemption is not helpful for scheduling.'
    phase: Pending
    qosClass: BestEffort
