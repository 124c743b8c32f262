# A quota counts objects of any kind, and the node ports that a load balancer takes.
- create:
    kind: ResourceQuota
    metadata: {name: q}
    spec:
      hard: {count/deployments.apps: 1, secrets: 0, services.nodeports: 1}
- {wait: resourcequota/q, until: 'status.used."count/deployments.apps"'}
- {wait: resourcequota/q, until: "length(keys(status.used)) == `3`"}
- sleep: 1
- create:
    kind: Deployment
    spec: {replicas: 0}
- create:
    kind: Deployment
    metadata: {name: second}
    spec: {replicas: 0}
- create:
    kind: Secret
- create:
    kind: Service
    spec: {type: LoadBalancer, ports: [{name: a, port: 80}, {name: b, port: 81}]}
  dryRun: true
- create:
    kind: Service
    spec: {type: LoadBalancer, allocateLoadBalancerNodePorts: false, ports: [{name: a, port: 80}, {name: b, port: 81}]}
  dryRun: true
- show: resourcequota/q
  fields: status.used
--- # Recorded
kubernetes: v1.37.2
digest: 6e08657825db
outcomes:
  1 create ResourceQuota: '201'
  2 wait resourcequota/q: reached
  3 wait resourcequota/q: reached
  5 create Deployment: '201'
  6 create Deployment: '403 deployments.apps "second" is forbidden: exceeded quota: q, requested: count/deployments.apps=1, used: count/deployments.apps=1, limited: count/deployments.apps=1'
  7 create Secret: '403 secrets "x" is forbidden: exceeded quota: q, requested: secrets=1, used: secrets=0, limited: secrets=0'
  8 create Service: '403 services "x" is forbidden: exceeded quota: q, requested: services.nodeports=2, used: services.nodeports=0, limited: services.nodeports=1'
  9 create Service: '201'
  10 show resourcequota/q:
    count/deployments.apps: '1'
    secrets: '0'
    services.nodeports: '0'
