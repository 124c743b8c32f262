# A termination message is the last 4096 bytes of its file, or on request the last 80 lines of a failed container's log.
- create:
    kind: Pod
    spec:
      restartPolicy: Never
      containers:
      - run: seq 100; exit 1
        terminationMessagePolicy: FallbackToLogsOnError
      - run: echo not this; seq 2000 >/dev/termination-log; exit 1
        terminationMessagePolicy: FallbackToLogsOnError
- {wait: pod/p, until: Failed, seconds: 120}
- show: pod/p
  fields: >-
    status.containerStatuses[].state.terminated.[length(message), starts_with(message, '21'), contains(message, '2000')]
--- # Recorded
kubernetes: v1.37.2
digest: d5620051c06a
outcomes:
  1 create Pod: '201'
  2 wait pod/p: reached
  3 show pod/p:
  - - 241
    - true
    - false
  - - 4096
    - false
    - true
