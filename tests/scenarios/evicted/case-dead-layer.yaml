# The files of a container's earlier run do not count against its storage limit.
- create:
    kind: Pod
    spec:
      volumes: [{name: v, emptyDir: {}}]
      containers:
      - run: |
          head -c 3000000 /dev/urandom >/cache
          [ -e /v/once ] || { touch /v/once; exit 1; }
          exec httpd -f -p 8080 -h /www
        readinessProbe: {httpGet: {port: 8080}, periodSeconds: 2, timeoutSeconds: 10}
        resources: {limits: {ephemeral-storage: 5Mi}}
        volumeMounts: [{name: v, mountPath: /v}]
- {wait: pod/p, until: Ready, seconds: 120}
# Its eviction shows that the node has measured since.
- create:
    kind: Pod
    metadata: {name: witness}
    spec:
      containers: [{run: head -c 2000000 /dev/urandom >/big; exec sleep 3600, resources: {limits: {ephemeral-storage: 1Mi}}}]
- {wait: pod/witness, until: Evicted, seconds: 240}
- {show: pod/p, fields: "[status.phase, status.reason, status.containerStatuses[0].restartCount]"}
- {events: pod/p, reasons: [Evicted]}
--- # Recorded
kubernetes: v1.37.2
digest: 7afa4bf50dea
outcomes:
  1 create Pod: '201'
  2 wait pod/p: reached
  3 create Pod: '201'
  4 wait pod/witness: reached
  5 show pod/p:
  - Running
  - null
  - 1
  6 events pod/p: []
