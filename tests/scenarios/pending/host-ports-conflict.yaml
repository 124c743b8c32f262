# Host ports conflict by number, protocol and address, also those of sidecars and of the host network.
- node: a
  labels: {pool: test, zone: a}
- sleep: 1
- create:
    kind: Pod
    metadata: {name: first}
    spec:
      nodeSelector: {pool: test}
      initContainers: [{restartPolicy: Always, ports: [{containerPort: 80, hostPort: 8081}]}]
      containers: [{ports: [{containerPort: 80, hostPort: 8080, hostIP: 127.0.0.1}]}]
- {wait: pod/first, until: PodScheduled}
- create:
    kind: Pod
    metadata: {name: udp}
    spec:
      nodeSelector: {pool: test}
      containers: [{ports: [{containerPort: 80, hostPort: 8080, protocol: UDP}]}]
- {wait: pod/udp, until: PodScheduled}
- show: pod/udp
  fields: spec.nodeName
- create:
    kind: Pod
    metadata: {name: address}
    spec:
      nodeSelector: {pool: test}
      containers: [{ports: [{containerPort: 80, hostPort: 8080, hostIP: 127.0.0.2}]}]
- {wait: pod/address, until: PodScheduled}
- show: pod/address
  fields: spec.nodeName
- create:
    kind: Pod
    metadata: {name: any}
    spec:
      nodeSelector: {pool: test}
      containers: [{ports: [{containerPort: 80, hostPort: 8080}]}]
- {wait: pod/any, until: Unschedulable}
- show: pod/any
- create:
    kind: Pod
    metadata: {name: host}
    spec:
      nodeSelector: {pool: test}
      hostNetwork: true
      containers: [{ports: [{containerPort: 8081}]}]
- {wait: pod/host, until: Unschedulable}
- show: pod/host
- {delete: pod/first, with: {gracePeriodSeconds: 0}}
- {wait: pod/host, until: PodScheduled}
- show: pod/host
  fields: spec.nodeName
--- # Recorded
kubernetes: v1.37.2
digest: 751f22381d21
outcomes:
  3 create Pod: '201'
  4 wait pod/first: reached
  5 create Pod: '201'
  6 wait pod/udp: reached
  7 show pod/udp: a
  8 create Pod: '201'
  9 wait pod/address: reached
  10 show pod/address: a
  11 create Pod: '201'
  12 wait pod/any: reached
  13 show pod/any:
    conditions:
    - 'PodScheduled=False Unschedulable: 0/2 nodes are available: 1 node(s) didn''t have free ports for the requested pod ports, 1 node(s) didn''t match Pod''s node affinity/selector. preemption: 0/2 nodes are available: 1 No preemption victims found for incoming pod, 1 Preemption is not helpful for scheduling.'
    phase: Pending
    qosClass: BestEffort
  14 create Pod: '201'
  15 wait pod/host: reached
  16 show pod/host:
    conditions:
    - 'PodScheduled=False Unschedulable: 0/2 nodes are available: 1 node(s) didn''t have free ports for the requested pod ports, 1 node(s) didn''t match Pod''s node affinity/selector. preemption: 0/2 nodes are available: 1 No preemption victims found for incoming pod, 1 Preemption is not helpful for scheduling.'
    phase: Pending
    qosClass: BestEffort
  17 delete pod/first: '200'
  18 wait pod/host: reached
  19 show pod/host: a
