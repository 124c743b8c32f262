# A pod that is older than a LimitRange gets its defaults when it is resized, but not its annotation.
- create: {kind: Pod, spec: {schedulerName: none, containers: [{resources: {requests: {cpu: 100m}}}]}}
- create: {kind: LimitRange, spec: {limits: [{type: Container, default: {cpu: "1"}, max: {cpu: "2"}}]}}
- sleep: 2
- {patch: pod/p, subresource: resize, with: {spec: {containers: [{name: c, resources: {requests: {cpu: 200m}}}]}}}
- {show: pod/p, fields: &resized "[metadata.generation, metadata.annotations, spec.containers[0].resources]"}
- {patch: pod/p, subresource: resize, with: {spec: {containers: [{name: c, resources: {limits: {cpu: "3"}}}]}}}
- {patch: pod/p, subresource: resize, with: [{op: remove, path: /spec/containers/0/resources/limits}]}
- {show: pod/p, fields: *resized}
--- # Recorded
kubernetes: v1.37.2
digest: b9ffe7bc1725
outcomes:
  1 create Pod: '201'
  2 create LimitRange: '201'
  4 patch pod/p: '200'
  5 show pod/p:
  - 2
  - null
  - limits:
      cpu: '1'
    requests:
      cpu: 200m
  6 patch pod/p: '403 pods "p" is forbidden: maximum cpu usage per Container is 2, but limit is 3'
  7 patch pod/p: '200'
  8 show pod/p:
  - 2
  - null
  - limits:
      cpu: '1'
    requests:
      cpu: 200m
