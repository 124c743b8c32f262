# An anti-affinity ignores a namespace that its selector excludes, and lets its pod in when the other pod loses its label.
- node: a
  labels: {pool: test}
- sleep: 1
- create: {kind: Pod, metadata: {name: db, labels: {app: db}}, spec: {nodeSelector: {pool: test}}}
- {wait: pod/db, until: PodScheduled}
- create:
    kind: Pod
    metadata: {name: excluding}
    spec:
      nodeSelector: {pool: test}
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
          - topologyKey: pool
            labelSelector: {matchLabels: {app: db}}
            namespaceSelector: {matchExpressions: [{key: kubernetes.io/metadata.name, operator: NotIn, values: ["{{namespace}}"]}]}
- {wait: pod/excluding, until: PodScheduled}
- create:
    kind: Pod
    spec:
      nodeSelector: {pool: test}
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
          - {topologyKey: pool, labelSelector: {matchLabels: {app: cache}}}
          - {topologyKey: pool, labelSelector: {matchLabels: {app: db}}}
- {wait: pod/p, until: Unschedulable}
- show: pod/p
- {patch: pod/db, with: {metadata: {labels: {app: null}}}}
- {wait: pod/p, until: PodScheduled}
--- # Recorded
kubernetes: v1.37.2
digest: fe9239e3c909
outcomes:
  3 create Pod: '201'
  4 wait pod/db: reached
  5 create Pod: '201'
  6 wait pod/excluding: reached
  7 create Pod: '201'
  8 wait pod/p: reached
  9 show pod/p:
    conditions:
    - 'PodScheduled=False Unschedulable: 0/2 nodes are available: 1 node(s) didn''t match Pod''s node affinity/selector, 1 node(s) didn''t match pod anti-affinity rules. preemption: 0/2 nodes are available: 1 No preemption victims found for incoming pod, 1 Preemption is not helpful for scheduling.'
    phase: Pending
    qosClass: BestEffort
  10 patch pod/db: '200'
  11 wait pod/p: reached
