# With hostNetwork a container port becomes a host port, so a second replica finds no place on the same node.
# Report: https://github.com/kubernetes/kubernetes/issues/40131
- {node: "{{namespace}}-a", labels: {pool: ports}}
- sleep: 3
- create:
    kind: Deployment
    spec:
      replicas: 2
      template:
        spec:
          hostNetwork: true
          nodeSelector: {pool: ports}
          containers: [{ports: [{containerPort: 9999}]}]
- {wait: pods, until: "length([?status.conditions[?type == 'PodScheduled']]) == `2`"}
- {show: deployment/x, fields: "spec.template.spec.containers[0].ports"}
- {show: pods, fields: "[].{ports: spec.containers[0].ports, scheduled: status.conditions[?type == 'PodScheduled'].[status, reason, message]}"}
--- # Recorded
kubernetes: v1.37.2
digest: acdbc5f50858
outcomes:
  3 create Deployment: '201'
  4 wait pods: reached
  5 show deployment/x:
  - containerPort: 9999
    protocol: TCP
  6 show pods:
  - ports:
    - containerPort: 9999
      hostPort: 9999
      protocol: TCP
    scheduled:
    - - 'False'
      - Unschedulable
      - '0/2 nodes are available: 1 node(s) didn''t have free ports for the requested pod ports, 1 node(s) didn''t match Pod''s node affinity/selector. preemption: 0/2 nodes are available: 1 No preemption victims found for incoming pod, 1 Preemption is not helpful for scheduling.'
  - ports:
    - containerPort: 9999
      hostPort: 9999
      protocol: TCP
    scheduled:
    - - 'True'
      - null
      - null
