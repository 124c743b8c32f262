# A container that cannot be started backs off like one that crashes.
- create:
    kind: Pod
    spec:
      containers: [{command: [absent]}]
- {wait: pod/p, until: RunContainerError, seconds: 180}
- {wait: events, until: "length([?reason == 'BackOff']) > `0`", seconds: 180}
- {show: pod/p, fields: '[status.phase, status.containerStatuses[0].lastState.terminated.[exitCode, reason]]'}
--- # Recorded
kubernetes: v1.37.2
digest: ef512e6ea884
outcomes:
  1 create Pod: '201'
  2 wait pod/p: reached
  3 wait events: reached
  4 show pod/p:
  - Running
  - - 128
    - StartError
