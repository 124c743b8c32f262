# A write beyond a memory volume's size fails, and the volume counts against no storage limit.
- create:
    kind: Pod
    spec:
      volumes: [{name: v, emptyDir: {medium: Memory, sizeLimit: 2Mi}}]
      containers:
      - run: |
          head -c 3000000 /dev/zero >/v/big 2>/dev/null || echo full at $(stat -c %s /v/big)
          exec httpd -f -p 8080 -h /www
        readinessProbe: {httpGet: {port: 8080}, periodSeconds: 2, timeoutSeconds: 10}
        resources: {limits: {ephemeral-storage: 1Mi}}
        volumeMounts: [{name: v, mountPath: /v}]
- {wait: pod/p, until: Ready}
# Its eviction shows that the node has measured since.
- create:
    kind: Pod
    metadata: {name: witness}
    spec:
      volumes: [{name: v, emptyDir: {sizeLimit: 1Mi}}]
      containers: [{run: head -c 2000000 /dev/urandom >/v/big; exec sleep 3600, volumeMounts: [{name: v, mountPath: /v}]}]
- {wait: pod/witness, until: Evicted, seconds: 240}
- {show: pod/p, fields: "[status.phase, status.reason]"}
- logs: pod/p
--- # Recorded
kubernetes: v1.37.2
digest: 81902caf305e
outcomes:
  1 create Pod: '201'
  2 wait pod/p: reached
  3 create Pod: '201'
  4 wait pod/witness: reached
  5 show pod/p:
  - Running
  - null
  6 logs pod/p:
  - full at 2097152
