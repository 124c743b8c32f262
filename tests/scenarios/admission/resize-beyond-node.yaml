# A resize is refused if the pod would not fit its node even alone.
- node: a
- create: {kind: Pod, spec: {nodeName: a, containers: [{resources: {requests: {cpu: 1, memory: 1Gi}}}]}}
- sleep: 1
- {patch: pod/p, subresource: resize, with: {spec: {containers: [{name: c, resources: {requests: {cpu: "5", memory: 9Gi}}}]}}}
- {patch: pod/p, subresource: resize, with: {spec: {containers: [{name: c, resources: {requests: {cpu: "4"}}}]}}}
--- # Recorded
kubernetes: v1.37.2
digest: 92d0c6d13747
outcomes:
  2 create Pod: '201'
  4 patch pod/p: '403 pods "p" is forbidden: node didn''t have enough allocatable resources: cpu, requested: 5000, allocatable: 4000; memory, requested: 9663676416, allocatable: 8589934592'
  5 patch pod/p: '200'
