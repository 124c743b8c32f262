# A driver with preventPodSchedulingIfMissing keeps the pods of its volumes off a node until it is there.
- node: a
  labels: {pool: test}
- create: {kind: CSIDriver, metadata: {name: "{{namespace}}"}, spec: {attachRequired: false, preventPodSchedulingIfMissing: true}}
- create:
    kind: PersistentVolume
    metadata: {name: "{{namespace}}"}
    spec: {storageClassName: "{{namespace}}", capacity: {storage: 1Gi}, accessModes: [ReadWriteOnce], csi: {driver: "{{namespace}}", volumeHandle: one}}
- {wait: "persistentvolume/{{namespace}}", until: Available}
- create:
    kind: PersistentVolumeClaim
    spec: {storageClassName: "{{namespace}}", accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}
- {wait: persistentvolumeclaim/x, until: Bound}
- sleep: 1
- create: {kind: Pod, spec: {nodeSelector: {pool: test}, volumes: [{name: v, persistentVolumeClaim: {claimName: x}}]}}
- {wait: pod/p, until: Unschedulable}
- show: pod/p
- create: {kind: CSINode, metadata: {name: a}, spec: {drivers: [{name: "{{namespace}}", nodeID: a}]}}
- {wait: pod/p, until: PodScheduled}
--- # Recorded
kubernetes: v1.37.2
digest: 08690db952c3
outcomes:
  2 create CSIDriver: '201'
  3 create PersistentVolume: '201'
  4 wait persistentvolume/{{namespace}}: reached
  5 create PersistentVolumeClaim: '201'
  6 wait persistentvolumeclaim/x: reached
  8 create Pod: '201'
  9 wait pod/p: reached
  10 show pod/p:
    conditions:
    - 'PodScheduled=False Unschedulable: 0/2 nodes are available: 1 node(s) didn''t match Pod''s node affinity/selector, 1 volume-driver-missing CSI driver is not installed on the node. preemption: 0/2 nodes are available: 1 No preemption victims found for incoming pod, 1 Preemption is not helpful for scheduling.'
    phase: Pending
    qosClass: BestEffort
  11 create CSINode: '201'
  12 wait pod/p: reached
