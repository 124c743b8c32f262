# An empty node whose taint the pods do not tolerate still counts for the skew, so the other nodes get only one pod each.
# Report: https://github.com/kubernetes/kubernetes/issues/107464
- {node: "{{namespace}}-a", labels: {pool: spread, slot: a}}
- {node: "{{namespace}}-b", labels: {pool: spread, slot: b}}
- {node: "{{namespace}}-c", labels: {pool: spread, slot: c}, taints: [{key: reserved, effect: NoSchedule}]}
- sleep: 3
- create:
    kind: Deployment
    spec:
      replicas: 3
      template:
        spec:
          nodeSelector: {pool: spread}
          topologySpreadConstraints:
          - {maxSkew: 1, topologyKey: slot, whenUnsatisfiable: DoNotSchedule, labelSelector: {matchLabels: {app: x}}}
- {wait: "pods?app=x", until: "length([?status.conditions[?type == 'PodScheduled']]) == `3`"}
- {show: "pods?app=x", fields: "[].{node: spec.nodeName, scheduled: status.conditions[?type == 'PodScheduled'].[status, reason]}"}
- create:
    kind: Deployment
    metadata: {name: honor}
    spec:
      replicas: 4
      template:
        spec:
          nodeSelector: {pool: spread}
          topologySpreadConstraints:
          - {maxSkew: 1, topologyKey: slot, whenUnsatisfiable: DoNotSchedule, nodeTaintsPolicy: Honor, labelSelector: {matchLabels: {app: honor}}}
- {wait: "pods?app=honor", until: "length([?spec.nodeName]) == `4`"}
- {show: "pods?app=honor", fields: "[].spec.nodeName"}
--- # Recorded
kubernetes: v1.37.2
digest: 279a32c4f077
outcomes:
  5 create Deployment: '201'
  6 wait pods?app=x: reached
  7 show pods?app=x:
  - node: report-spread-counts-tainted-node-a
    scheduled:
    - - 'True'
      - null
  - node: report-spread-counts-tainted-node-b
    scheduled:
    - - 'True'
      - null
  - node: null
    scheduled:
    - - 'False'
      - Unschedulable
  8 create Deployment: '201'
  9 wait pods?app=honor: reached
  10 show pods?app=honor:
  - report-spread-counts-tainted-node-a
  - report-spread-counts-tainted-node-a
  - report-spread-counts-tainted-node-b
  - report-spread-counts-tainted-node-b
