# An emptyDir counts against the sum of the containers' storage limits, to which a container without a limit adds nothing.
- create:
    kind: Pod
    spec:
      volumes: [{name: v, emptyDir: {}}]
      containers:
      - resources: {limits: {ephemeral-storage: 1Mi}}
      - run: head -c 2000000 /dev/urandom >/v/big; exec sleep 3600
        volumeMounts: [{name: v, mountPath: /v}]
- {wait: pod/p, until: Evicted, seconds: 240}
- {show: pod/p, fields: "[status.phase, status.reason, status.message]"}
- {events: pod/p, reasons: [Evicted]}
--- # Recorded
kubernetes: v1.37.2
digest: dd43197c39cd
outcomes:
  1 create Pod: '201'
  2 wait pod/p: reached
  3 show pod/p:
  - Failed
  - Evicted
  - 'Pod ephemeral local storage usage exceeds the total limit of containers 1Mi. '
  4 events pod/p:
  - 'Warning Evicted: Pod ephemeral local storage usage exceeds the total limit of containers 1Mi. '
