# A quota with a scope counts only its pods, also one that gets a deadline later.
- create:
    kind: PriorityClass
    metadata: {name: "{{namespace}}-high"}
    value: 1
- create:
    kind: ResourceQuota
    metadata: {name: deadline}
    spec:
      hard: {pods: 0}
      scopes: [Terminating]
- {wait: resourcequota/deadline, until: 'status.used."pods"'}
- create:
    kind: ResourceQuota
    metadata: {name: effort}
    spec:
      hard: {pods: 1}
      scopes: [BestEffort]
- {wait: resourcequota/effort, until: 'status.used."pods"'}
- create:
    kind: ResourceQuota
    metadata: {name: class}
    spec:
      hard: {pods: 0}
      scopeSelector: {matchExpressions: [{scopeName: PriorityClass, operator: In, values: ["{{namespace}}-high"]}]}
- {wait: resourcequota/class, until: 'status.used."pods"'}
- create:
    kind: ResourceQuota
    metadata: {name: elsewhere}
    spec:
      hard: {pods: 0}
      scopes: [CrossNamespacePodAffinity]
- {wait: resourcequota/elsewhere, until: 'status.used."pods"'}
- sleep: 1
- create:
    kind: Pod
    metadata: {name: p}
    spec:
      schedulingGates: [{name: example.com/hold}]
      containers: [{}]
- create:
    kind: Pod
    metadata: {name: second}
    spec:
      containers: [{}]
  dryRun: true
- create:
    kind: Pod
    metadata: {name: burstable}
    spec:
      containers: [{resources: {requests: {cpu: 1m}}}]
  dryRun: true
- create:
    kind: Pod
    metadata: {name: urgent}
    spec:
      priorityClassName: "{{namespace}}-high"
      containers: [{resources: {requests: {cpu: 1m}}}]
  dryRun: true
- create:
    kind: Pod
    metadata: {name: curious}
    spec:
      affinity:
        podAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
          - {topologyKey: zone, labelSelector: {matchLabels: {app: web}}, namespaces: [default]}
      containers: [{resources: {requests: {cpu: 1m}}}]
  dryRun: true
- patch: pod/p
  with: {spec: {activeDeadlineSeconds: 600}}
--- # Recorded
kubernetes: v1.37.2
digest: 87c11c252328
outcomes:
  1 create PriorityClass: '201'
  2 create ResourceQuota: '201'
  3 wait resourcequota/deadline: reached
  4 create ResourceQuota: '201'
  5 wait resourcequota/effort: reached
  6 create ResourceQuota: '201'
  7 wait resourcequota/class: reached
  8 create ResourceQuota: '201'
  9 wait resourcequota/elsewhere: reached
  11 create Pod: '201'
  12 create Pod: '403 pods "second" is forbidden: exceeded quota: effort, requested: pods=1, used: pods=1, limited: pods=1'
  13 create Pod: '201'
  14 create Pod: '403 pods "urgent" is forbidden: exceeded quota: class, requested: pods=1, used: pods=0, limited: pods=0'
  15 create Pod: '403 pods "curious" is forbidden: exceeded quota: elsewhere, requested: pods=1, used: pods=0, limited: pods=0'
  16 patch pod/p: '403 pods "p" is forbidden: exceeded quota: deadline, requested: pods=1, used: pods=0, limited: pods=0'
