# A pod with an ephemeral-storage limit of 0 is evicted when it writes.
- create:
    kind: Pod
    spec:
      containers:
      - run: head -c 1000000 /dev/urandom >/big; exec sleep 3600
        resources: {limits: {ephemeral-storage: "0"}}
- {wait: pod/p, until: Evicted, seconds: 120}
- {show: pod/p, fields: "[status.phase, status.reason, status.message]"}
--- # Recorded
kubernetes: v1.37.2
digest: 640ab89801de
outcomes:
  1 create Pod: '201'
  2 wait pod/p: reached
  3 show pod/p:
  - Failed
  - Evicted
  - 'Pod ephemeral local storage usage exceeds the total limit of containers 0. '
