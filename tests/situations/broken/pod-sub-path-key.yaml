# object: pod/flow
# expect: subPath passwd.*configmap conf
# cause: subPath names a key that the ConfigMap lacks, so a directory is mounted over a file
# wait: 30
# repaired: kubectl wait --timeout=5s --for=condition=Ready pod/flow
apiVersion: v1
kind: ConfigMap
metadata: {name: conf}
data: {users: 'root:x:0:0::/:/bin/sh

    '}
---
apiVersion: v1
kind: Pod
metadata: {name: flow}
spec:
  terminationGracePeriodSeconds: 1
  containers:
  - name: app
    image: balsa/busybox:1
    command: [sh, -c, sleep 9999]
    volumeMounts:
    - {name: conf, mountPath: /etc/passwd, subPath: passwd}
  volumes:
  - name: conf
    configMap: {name: conf}
