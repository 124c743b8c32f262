# A node rejects a pod whose host port is taken, unless only an init container names it.
- create: {kind: Pod, metadata: {name: holder}, spec: {containers: [{ports: [{containerPort: 80, hostPort: 18471}]}]}}
- {wait: pod/holder, until: Running}
- create: {kind: Pod, spec: {nodeName: "{{node}}", containers: [{ports: [{containerPort: 80, hostPort: 18471}]}]}}
- create:
    kind: Pod
    metadata: {name: init}
    spec:
      nodeName: "{{node}}"
      restartPolicy: Never
      initContainers: [{run: "true", ports: [{containerPort: 80, hostPort: 18471}]}]
      containers: [{run: "true"}]
- {wait: pod/p, until: Failed}
- {show: pod/p, fields: "[status.reason, status.message]"}
- {wait: pod/init, until: Succeeded}
--- # Recorded
kubernetes: v1.37.2
digest: f0238fb35222
outcomes:
  1 create Pod: '201'
  2 wait pod/holder: reached
  3 create Pod: '201'
  4 create Pod: '201'
  5 wait pod/p: reached
  6 show pod/p:
  - NodePorts
  - 'Pod was rejected: Predicate NodePorts failed: node(s) didn''t have free ports for the requested pod ports'
  7 wait pod/init: reached
