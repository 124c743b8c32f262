# A container's log counts against its own storage limit.
- create:
    kind: Pod
    spec:
      containers:
      - run: head -c 400000 /dev/urandom | base64 -w 8000; exec sleep 3600
        resources: {limits: {ephemeral-storage: 256Ki}}
      - resources: {limits: {ephemeral-storage: 100Mi}}
- {wait: pod/p, until: Evicted, seconds: 240}
- {show: pod/p, fields: "[status.phase, status.reason, status.message]"}
- {events: pod/p, reasons: [Evicted]}
--- # Recorded
kubernetes: v1.37.2
digest: 8a4b11ecf0ed
outcomes:
  1 create Pod: '201'
  2 wait pod/p: reached
  3 show pod/p:
  - Failed
  - Evicted
  - 'Container c exceeded its local ephemeral storage limit "256Ki". '
  4 events pod/p:
  - 'Warning Evicted: Container c exceeded its local ephemeral storage limit "256Ki". '
