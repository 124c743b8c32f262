# A RuntimeClass adds its overhead, selector and tolerations to a pod, and a quota counts the overhead.
- create:
    kind: RuntimeClass
    metadata: {name: "{{namespace}}"}
    handler: runc
    overhead: {podFixed: {cpu: 50m}}
    scheduling: {nodeSelector: {kind: vm}, tolerations: [{key: vm, operator: Exists}]}
- create:
    kind: ResourceQuota
    metadata: {name: q}
    spec:
      hard: {requests.cpu: 1}
- {wait: resourcequota/q, until: 'status.used."requests.cpu"'}
- sleep: 1
- create:
    kind: Pod
    metadata: {name: p}
    spec:
      schedulingGates: [{name: example.com/hold}]
      runtimeClassName: "{{namespace}}"
      nodeSelector: {disk: ssd}
      tolerations: [{key: vm, value: small}]
      containers: [{resources: {requests: {cpu: 100m}}}]
- show: pod/p
  fields: "spec.[overhead, nodeSelector, tolerations]"
- show: resourcequota/q
  fields: status.used
- create:
    kind: Pod
    metadata: {name: conflict}
    spec:
      runtimeClassName: "{{namespace}}"
      nodeSelector: {kind: metal}
      containers: [{resources: {requests: {cpu: 1m}}}]
  dryRun: true
- create:
    kind: Pod
    metadata: {name: mismatch}
    spec:
      runtimeClassName: "{{namespace}}"
      overhead: {cpu: 1m}
      containers: [{resources: {requests: {cpu: 1m}}}]
  dryRun: true
- create:
    kind: Pod
    metadata: {name: classless}
    spec:
      overhead: {cpu: 1m}
      containers: [{resources: {requests: {cpu: 1m}}}]
  dryRun: true
- create:
    kind: Pod
    metadata: {name: absent}
    spec:
      runtimeClassName: absent
      containers: [{resources: {requests: {cpu: 1m}}}]
  dryRun: true
--- # Recorded
kubernetes: v1.37.2
digest: 899290ed00b9
outcomes:
  1 create RuntimeClass: '201'
  2 create ResourceQuota: '201'
  3 wait resourcequota/q: reached
  5 create Pod: '201'
  6 show pod/p:
  - cpu: 50m
  - disk: ssd
    kind: vm
  - - effect: NoExecute
      key: node.kubernetes.io/not-ready
      operator: Exists
      tolerationSeconds: 300
    - effect: NoExecute
      key: node.kubernetes.io/unreachable
      operator: Exists
      tolerationSeconds: 300
    - key: vm
      operator: Exists
  7 show resourcequota/q:
    requests.cpu: 150m
  8 create Pod: '403 pods "conflict" is forbidden: conflict: runtimeClass.scheduling.nodeSelector[kind] = vm; pod.spec.nodeSelector[kind] = metal'
  9 create Pod: '403 pods "mismatch" is forbidden: pod rejected: Pod''s Overhead doesn''t match RuntimeClass''s defined Overhead'
  10 create Pod: '403 pods "classless" is forbidden: pod rejected: Pod Overhead set without corresponding RuntimeClass defined Overhead'
  11 create Pod: '403 pods "absent" is forbidden: pod rejected: RuntimeClass "absent" not found'
