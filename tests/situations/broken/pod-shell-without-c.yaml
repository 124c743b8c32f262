# object: pod/show
# expect: [ `"]-c
# cause: the command is sh without -c; the file is there
# wait: 30
# repaired: kubectl logs show | grep high
apiVersion: v1
kind: ConfigMap
metadata: {name: conf}
data: {level: high}
---
apiVersion: v1
kind: Pod
metadata: {name: show}
spec:
  terminationGracePeriodSeconds: 1
  containers:
  - name: app
    image: balsa/busybox:1
    command: [/bin/sh, cat /etc/conf/level]
    volumeMounts:
    - {name: conf, mountPath: /etc/conf}
  restartPolicy: Never
  volumes:
  - name: conf
    configMap: {name: conf}
