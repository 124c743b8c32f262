# A pod stays in the zone of its volume's label, and a ReadWriteOncePod claim serves one pod at a time.
- node: a
  labels: {pool: test, zone: a, topology.kubernetes.io/zone: z1}
- node: b
  labels: {pool: test, zone: b, topology.kubernetes.io/zone: z2}
- create:
    kind: PersistentVolume
    metadata: {name: "{{namespace}}-v", labels: {topology.kubernetes.io/zone: z2}}
    spec:
      storageClassName: "{{namespace}}"
      capacity: {storage: 1Gi}
      accessModes: [ReadWriteOncePod]
      hostPath: {path: "/tmp/{{namespace}}/v"}
- {wait: "persistentvolume/{{namespace}}-v", until: Available}
- create:
    kind: PersistentVolumeClaim
    metadata: {name: d}
    spec:
      storageClassName: "{{namespace}}"
      accessModes: [ReadWriteOncePod]
      resources: {requests: {storage: 1Gi}}
- {wait: persistentvolumeclaim/d, until: Bound}
- sleep: 1
- create:
    kind: Pod
    metadata: {name: elsewhere}
    spec:
      nodeSelector: {zone: a}
      volumes: [{name: v, persistentVolumeClaim: {claimName: d}}]
      containers: [{}]
- {wait: pod/elsewhere, until: Unschedulable}
- show: pod/elsewhere
- create:
    kind: Pod
    metadata: {name: first}
    spec:
      nodeSelector: {pool: test}
      volumes: [{name: v, persistentVolumeClaim: {claimName: d}}]
      containers: [{}]
- {wait: pod/first, until: PodScheduled}
- show: pod/first
  fields: spec.nodeName
- create:
    kind: Pod
    metadata: {name: second}
    spec:
      nodeSelector: {pool: test}
      volumes: [{name: v, persistentVolumeClaim: {claimName: d}}]
      containers: [{}]
- {wait: pod/second, until: Unschedulable}
- show: pod/second
- {delete: pod/first, with: {gracePeriodSeconds: 0}}
- {wait: pod/second, until: PodScheduled}
- show: pod/second
  fields: spec.nodeName
--- # Recorded
kubernetes: v1.37.2
digest: 0b645ad9ae62
outcomes:
  3 create PersistentVolume: '201'
  4 wait persistentvolume/{{namespace}}-v: reached
  5 create PersistentVolumeClaim: '201'
  6 wait persistentvolumeclaim/d: reached
  8 create Pod: '201'
  9 wait pod/elsewhere: reached
  10 show pod/elsewhere:
    conditions:
    - 'PodScheduled=False Unschedulable: 0/3 nodes are available: 1 node(s) had no available volume zone, 2 node(s) didn''t match Pod''s node affinity/selector. preemption: 0/3 nodes are available: 3 Preemption is not helpful for scheduling.'
    phase: Pending
    qosClass: BestEffort
  11 create Pod: '201'
  12 wait pod/first: reached
  13 show pod/first: b
  14 create Pod: '201'
  15 wait pod/second: reached
  16 show pod/second:
    conditions:
    - 'PodScheduled=False Unschedulable: 0/3 nodes are available: 1 node(s) didn''t match Pod''s node affinity/selector, 2 node(s) unavailable due to PersistentVolumeClaim with ReadWriteOncePod access mode already in-use by another pod. preemption: 0/3 nodes are available: 1 Preemption is not helpful for scheduling, 2 No preemption victims found for incoming pod.'
    phase: Pending
    qosClass: BestEffort
  17 delete pod/first: '200'
  18 wait pod/second: reached
  19 show pod/second: b
