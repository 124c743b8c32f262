# A subPath may follow a link inside its volume, but not one that leads out of it.
- create:
    kind: Pod
    spec:
      volumes: [{name: v, emptyDir: {}}]
      initContainers:
      - run: cd /v; mkdir real; echo inside >real/file; ln -s real in; ln -s / root; ln -s .. up
        volumeMounts: [{name: v, mountPath: /v}]
      containers:
      - volumeMounts: [{name: v, mountPath: /part, subPath: in}]
      - volumeMounts: [{name: v, mountPath: /part, subPath: root}]
      - volumeMounts: [{name: v, mountPath: /part, subPath: up}]
- wait: pod/p
  until: "status.containerStatuses[0].ready && length(status.containerStatuses[?state.waiting.reason == 'CreateContainerConfigError']) == `2`"
  seconds: 120
- {show: pod/p, fields: "status.containerStatuses[].state.waiting"}
- {exec: pod/p, run: cat /part/file}
--- # Recorded
kubernetes: v1.37.2
digest: bb886cddcfe1
outcomes:
  1 create Pod: '201'
  2 wait pod/p: reached
  3 show pod/p:
  - message: failed to prepare subPath for volumeMount "v" of container "c2"
    reason: CreateContainerConfigError
  - message: failed to prepare subPath for volumeMount "v" of container "c3"
    reason: CreateContainerConfigError
  4 exec pod/p:
    exitCode: 0
    output:
    - inside
