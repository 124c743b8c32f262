# A pod that asks for more than any node has stays Pending, and is told each resource that lacks.
- create:
    kind: Pod
    metadata: {name: p}
    spec:
      containers: [{resources: {requests: {cpu: 1000, memory: 100Ti}, limits: {example.com/gadget: 1}}}]
- {wait: pod/p, until: Unschedulable}
- show: pod/p
- events: pod/p
  reasons: [FailedScheduling]
--- # Recorded
kubernetes: v1.37.2
digest: 0353cb6a17ce
outcomes:
  1 create Pod: '201'
  2 wait pod/p: reached
  3 show pod/p:
    conditions:
    - 'PodScheduled=False Unschedulable: 0/1 nodes are available: 1 Insufficient cpu, 1 Insufficient example.com/gadget, 1 Insufficient memory. preemption: 0/1 nodes are available: 1 Preemption is not helpful for scheduling.'
    phase: Pending
    qosClass: Burstable
  4 events pod/p:
  - 'Warning FailedScheduling: 0/1 nodes are available: 1 Insufficient cpu, 1 Insufficient example.com/gadget, 1 Insufficient memory. preemption: 0/1 nodes are available: 1 Preemption is not helpful for scheduling.'
