# A pod gets the zone and region of its node, whether it is scheduled there or names it.
- node: a
  labels: {pool: test, topology.kubernetes.io/zone: z1, topology.kubernetes.io/region: r1, topology.kubernetes.io/rack: k1}
- sleep: 1
- create:
    kind: Pod
    metadata: {name: scheduled, labels: {topology.kubernetes.io/zone: mine}}
    spec:
      nodeSelector: {pool: test}
      containers: [{}]
- {wait: pod/scheduled, until: PodScheduled}
- show: pod/scheduled
  fields: metadata.labels
- create:
    kind: Pod
    metadata: {name: named}
    spec:
      nodeName: a
      containers: [{}]
- show: pod/named
  fields: metadata.labels
--- # Recorded
kubernetes: v1.37.2
digest: 4c5b896d668a
outcomes:
  3 create Pod: '201'
  4 wait pod/scheduled: reached
  5 show pod/scheduled:
    topology.kubernetes.io/region: r1
    topology.kubernetes.io/zone: z1
  6 create Pod: '201'
  7 show pod/named:
    topology.kubernetes.io/region: r1
    topology.kubernetes.io/zone: z1
