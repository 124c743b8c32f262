# fileKeyRef reads a file that an init container wrote; "optional" excuses a missing key, but not a missing file.
- create:
    kind: Pod
    spec:
      volumes: [{name: v, emptyDir: {}}]
      restartPolicy: Never
      initContainers:
      - run: |
          printf "# a comment\nONE='a b' # another\nTWO='first\nsecond'\n" >/v/env
        volumeMounts: [{name: v, mountPath: /v}]
      containers:
      - run: echo "$ONE|$TWO|${THREE-unset}"
        env:
        - {name: ONE, valueFrom: {fileKeyRef: {volumeName: v, path: env, key: ONE}}}
        - {name: TWO, valueFrom: {fileKeyRef: {volumeName: v, path: env, key: TWO}}}
        - {name: THREE, valueFrom: {fileKeyRef: {volumeName: v, path: env, key: THREE, optional: true}}}
      - env: [{name: ONE, valueFrom: {fileKeyRef: {volumeName: v, path: absent, key: ONE, optional: true}}}]
- {wait: pod/p, until: "status.containerStatuses[0].state.terminated && status.containerStatuses[1].state.waiting.reason == 'CreateContainerConfigError'"}
- {logs: pod/p, container: c}
--- # Recorded
kubernetes: v1.37.2
digest: 6595e549db96
outcomes:
  1 create Pod: '201'
  2 wait pod/p: reached
  3 logs pod/p:
  - a b|first
  - second|unset
