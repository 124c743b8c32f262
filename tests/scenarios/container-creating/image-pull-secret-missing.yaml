# A missing pull secret is reported only after a failed pull, and one without a name never.
- create:
    kind: Pod
    spec:
      imagePullSecrets: [{name: ""}, {name: absent}]
      containers: [{image: "127.0.0.1:1/absent:1"}]
- create:
    kind: Pod
    metadata: {name: present}
    spec: {restartPolicy: Never, imagePullSecrets: [{name: absent}], containers: [{run: "true"}]}
- {wait: pod/p, until: ImagePullBackOff}
- {events: pod/p, reasons: [FailedToRetrieveImagePullSecret, Pulling, BackOff]}
- {wait: pod/present, until: Succeeded}
- {events: pod/present, reasons: [FailedToRetrieveImagePullSecret, Pulling, Pulled]}
--- # Recorded
kubernetes: v1.37.2
digest: 5be352372771
outcomes:
  1 create Pod:
    answer: '201'
    warnings:
    - 'spec.imagePullSecrets[0].name: invalid empty name ""'
  2 create Pod: '201'
  3 wait pod/p: reached
  4 events pod/p:
  - 'Normal BackOff: Back-off pulling image "127.0.0.1:1/absent:1"'
  - 'Normal Pulling: Pulling image "127.0.0.1:1/absent:1"'
  - 'Warning FailedToRetrieveImagePullSecret: Unable to retrieve some image pull secrets (absent); attempting to pull the image may not succeed.'
  5 wait pod/present: reached
  6 events pod/present:
  - 'Normal Pulled: Container image "balsa/busybox:1" already present on machine and can be accessed by the pod'
