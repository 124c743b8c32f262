# An anti-affinity keeps its pod away from others, and others away from its pod.
- node: a
  labels: {pool: test, zone: a}
- node: b
  labels: {pool: test, zone: b}
- sleep: 1
- create:
    kind: Pod
    metadata: {name: first, labels: {app: web}}
    spec:
      nodeSelector: {zone: a}
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
          - {topologyKey: zone, labelSelector: {matchLabels: {app: web}}}
      containers: [{}]
- {wait: pod/first, until: PodScheduled}
- create:
    kind: Pod
    metadata: {name: second, labels: {app: web}}
    spec:
      nodeSelector: {pool: test}
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
          - {topologyKey: zone, labelSelector: {matchLabels: {app: web}}}
      containers: [{}]
- {wait: pod/second, until: PodScheduled}
- show: pod/second
  fields: spec.nodeName
- create:
    kind: Pod
    metadata: {name: third, labels: {app: other}}
    spec:
      nodeSelector: {pool: test}
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
          - {topologyKey: zone, labelSelector: {matchLabels: {app: web}}}
      containers: [{}]
- {wait: pod/third, until: Unschedulable}
- show: pod/third
- create:
    kind: Pod
    metadata: {name: plain, labels: {app: web}}
    spec:
      nodeSelector: {pool: test}
      containers: [{}]
- {wait: pod/plain, until: Unschedulable}
- show: pod/plain
- {delete: pod/first, with: {gracePeriodSeconds: 0}}
- {wait: pods, until: "[?metadata.name != 'second' && spec.nodeName == 'a']"}
--- # Recorded
kubernetes: v1.37.2
digest: f1c528b64884
outcomes:
  4 create Pod: '201'
  5 wait pod/first: reached
  6 create Pod: '201'
  7 wait pod/second: reached
  8 show pod/second: b
  9 create Pod: '201'
  10 wait pod/third: reached
  11 show pod/third:
    conditions:
    - 'PodScheduled=False Unschedulable: 0/3 nodes are available: 1 node(s) didn''t match Pod''s node affinity/selector, 2 node(s) didn''t match pod anti-affinity rules. preemption: 0/3 nodes are available: 1 Preemption is not helpful for scheduling, 2 No preemption victims found for incoming pod.'
    phase: Pending
    qosClass: BestEffort
  12 create Pod: '201'
  13 wait pod/plain: reached
  14 show pod/plain:
    conditions:
    - 'PodScheduled=False Unschedulable: 0/3 nodes are available: 1 node(s) didn''t match Pod''s node affinity/selector, 2 node(s) didn''t satisfy existing pods anti-affinity rules. preemption: 0/3 nodes are available: 1 Preemption is not helpful for scheduling, 2 No preemption victims found for incoming pod.'
    phase: Pending
    qosClass: BestEffort
  15 delete pod/first: '200'
  16 wait pods: reached
