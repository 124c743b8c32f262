# A sidecar that exceeds its own storage limit has the pod evicted, although the pod is below its total.
- create:
    kind: Pod
    spec:
      initContainers:
      # The log counts on every node, the file only where images have no disk of their own.
      - restartPolicy: Always
        run: head -c 400000 /dev/urandom | tee /big | base64 -w 8000; exec sleep 3600
        resources: {limits: {ephemeral-storage: 256Ki}}
      containers: [{resources: {limits: {ephemeral-storage: 100Mi}}}]
- {wait: pod/p, until: Evicted, seconds: 240}
- {show: pod/p, fields: "[status.phase, status.reason, status.message]"}
- {events: pod/p, reasons: [Evicted]}
--- # Recorded
kubernetes: v1.37.2
digest: 2b50cae168e6
outcomes:
  1 create Pod: '201'
  2 wait pod/p: reached
  3 show pod/p:
  - Failed
  - Evicted
  - 'Container i exceeded its local ephemeral storage limit "256Ki". '
  4 events pod/p:
  - 'Warning Evicted: Container i exceeded its local ephemeral storage limit "256Ki". '
