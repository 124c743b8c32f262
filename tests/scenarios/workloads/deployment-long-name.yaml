# A Deployment with the longest possible name gets a ReplicaSet and a pod.
- create:
    kind: Deployment
    metadata:
      name: "aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa\
        aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa\
        aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa"
    spec:
      selector: {matchLabels: {app: x}}
      template: {metadata: {labels: {app: x}}, spec: {schedulerName: none}}
- {wait: pods, until: "length(@) == `1`"}
- {show: replicasets, fields: "[].length(metadata.name)"}
- {show: pods, fields: "[].length(metadata.name)"}
--- # Recorded
kubernetes: v1.37.2
digest: b6deb9835056
outcomes:
  1 create Deployment:
    answer: '201'
    warnings:
    - 'metadata.name: this is used in Pod names and hostnames, which can result in surprising behavior; a DNS label is recommended: [must be no more than 63 characters]'
  2 wait pods: reached
  3 show replicasets:
  - 253
  4 show pods:
  - 63
