# A container waits if its image may not be pulled or has an invalid name, and the pod stays Pending.
- create:
    kind: Pod
    spec:
      restartPolicy: Never
      containers:
      - {image: "127.0.0.1:1/absent:1", imagePullPolicy: Never}
      - {image: "127.0.0.1:1/Capital:1"}
      - {image: "127.0.0.1:1/absent::1"}
- {wait: pod/p, until: "length(status.containerStatuses[?state.waiting.message] || `[]`) == `3`"}
- {show: pod/p, fields: "[status.phase, status.containerStatuses[].state]"}
- {events: pod/p, reasons: [ErrImageNeverPull, InspectFailed, Failed, Pulling]}
--- # Recorded
kubernetes: v1.37.2
digest: 55e88189bb5e
outcomes:
  1 create Pod: '201'
  2 wait pod/p: reached
  3 show pod/p:
  - Pending
  - - waiting:
        message: Container image "127.0.0.1:1/absent:1" is not present with pull policy of Never
        reason: ErrImageNeverPull
    - waiting:
        message: 'Failed to apply default image tag "127.0.0.1:1/Capital:1": couldn''t parse image name "127.0.0.1:1/Capital:1": invalid reference format: repository name (Capital) must be lowercase'
        reason: InvalidImageName
    - waiting:
        message: 'Failed to apply default image tag "127.0.0.1:1/absent::1": couldn''t parse image name "127.0.0.1:1/absent::1": invalid reference format'
        reason: InvalidImageName
  4 events pod/p:
  - 'Warning ErrImageNeverPull: Container image "127.0.0.1:1/absent:1" is not present with pull policy of Never'
  - 'Warning Failed: Error: ErrImageNeverPull'
  - 'Warning Failed: Error: InvalidImageName'
  - 'Warning InspectFailed: Failed to apply default image tag "127.0.0.1:1/Capital:1": couldn''t parse image name "127.0.0.1:1/Capital:1": invalid reference format: repository name (Capital) must be lowercase'
  - 'Warning InspectFailed: Failed to apply default image tag "127.0.0.1:1/absent::1": couldn''t parse image name "127.0.0.1:1/absent::1": invalid reference format'
