# A large image draws a pod to a busy node if it is the pod's only one, but not as the volume of another.
- node: a
  labels: {pool: test}
- node: b
  labels: {pool: test}
- {patch: node/a, subresource: status, with: {status: {images: [{names: ["example.com/big:1"], sizeBytes: 2097152000}]}}}
- create: {kind: Pod, metadata: {name: busy}, spec: {nodeName: a, containers: [{resources: {requests: {cpu: 2, memory: 4Gi}}}]}}
- sleep: 2
- create:
    kind: Pod
    metadata: {name: mounts}
    spec:
      nodeSelector: {pool: test}
      volumes: [{name: v, image: {reference: "example.com/big:1"}}]
      containers: [{image: "example.com/small:1"}]
- {wait: pod/mounts, until: PodScheduled}
- create: {kind: Pod, metadata: {name: runs}, spec: {nodeSelector: {pool: test}, containers: [{image: "example.com/big:1"}]}}
- {wait: pod/runs, until: PodScheduled}
- {show: pods, fields: "[].[metadata.name, spec.nodeName]"}
--- # Recorded
kubernetes: v1.37.2
digest: cdee49baefde
outcomes:
  3 patch node/a: '200'
  4 create Pod: '201'
  6 create Pod: '201'
  7 wait pod/mounts: reached
  8 create Pod: '201'
  9 wait pod/runs: reached
  10 show pods:
  - - busy
    - a
  - - mounts
    - b
  - - runs
    - a
