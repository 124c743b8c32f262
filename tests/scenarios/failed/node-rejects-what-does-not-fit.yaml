# A node rejects pods that bypassed the scheduler, and names a lack of room before a selector that does not match.
- create: {kind: Pod, metadata: {name: selector}, spec: {nodeName: "{{node}}", nodeSelector: {absent: label}, containers: [{}]}}
- create: {kind: Pod, metadata: {name: os-field}, spec: {nodeName: "{{node}}", os: {name: windows}, containers: [{}]}}
- create: {kind: Pod, metadata: {name: os-label, labels: {kubernetes.io/os: windows}}, spec: {nodeName: "{{node}}", containers: [{}]}}
- create:
    kind: Pod
    metadata: {name: sysctl}
    spec: {nodeName: "{{node}}", securityContext: {sysctls: [{name: kernel.msgmax, value: "4096"}]}, containers: [{}]}
- {wait: pods, until: Failed}
- {show: pods, fields: "[].[metadata.name, status.reason, status.message]"}
- {events: pod/selector, reasons: [NodeAffinity]}
- create:
    kind: Pod
    spec:
      nodeName: "{{node}}"
      nodeSelector: {absent: label}
      containers: [{resources: {requests: {memory: 100Ti, ephemeral-storage: 900Ti}}}]
- {wait: pod/p, until: Failed}
- {show: pod/p, fields: status.reason}
--- # Recorded
kubernetes: v1.37.2
digest: 8065a429f7be
outcomes:
  1 create Pod: '201'
  2 create Pod: '201'
  3 create Pod: '201'
  4 create Pod: '201'
  5 wait pods: reached
  6 show pods:
  - - os-field
    - PodOSNotSupported
    - 'Pod was rejected: Failed to admit pod as the OS field doesn''t match node OS'
  - - os-label
    - PodOSSelectorNodeLabelDoesNotMatch
    - 'Pod was rejected: Failed to admit pod as the `kubernetes.io/os` label doesn''t match node label'
  - - selector
    - NodeAffinity
    - 'Pod was rejected: Predicate NodeAffinity failed: node(s) didn''t match Pod''s node affinity/selector'
  - - sysctl
    - SysctlForbidden
    - 'Pod was rejected: forbidden sysctl: "kernel.msgmax" not allowlisted'
  7 events pod/selector:
  - 'Warning NodeAffinity: Predicate NodeAffinity failed: node(s) didn''t match Pod''s node affinity/selector'
  8 create Pod: '201'
  9 wait pod/p: reached
  10 show pod/p: OutOfmemory
