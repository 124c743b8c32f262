# runAsNonRoot keeps a container from being created if its image or its runAsUser is root.
- create:
    kind: Pod
    spec:
      securityContext: {runAsNonRoot: true}
      containers: [{name: by-image}, {name: by-user, securityContext: {runAsUser: 0}}]
- {wait: pod/p, until: "length(status.containerStatuses[?state.waiting.reason == 'CreateContainerConfigError'] || `[]`) == `2`"}
- {show: pod/p, fields: "[status.phase, status.containerStatuses[].state]"}
--- # Recorded
kubernetes: v1.37.2
digest: 609a5d7f4eb0
outcomes:
  1 create Pod: '201'
  2 wait pod/p: reached
  3 show pod/p:
  - Pending
  - - waiting:
        message: 'container has runAsNonRoot and image will run as root (pod: "p_security-non-root(UID)", container: by-image)'
        reason: CreateContainerConfigError
    - waiting:
        message: 'container''s runAsUser breaks non-root policy (pod: "p_security-non-root(UID)", container: by-user)'
        reason: CreateContainerConfigError
