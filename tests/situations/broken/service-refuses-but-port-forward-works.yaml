# object: service/profile
# from: pod/client
# cause: The server listens on 127.0.0.1:8080 only, not on the address of the pod.
# expect: (listen|bind|bound).*(127\.0\.0\.1|localhost|loopback)|(127\.0\.0\.1|localhost|loopback).*(listen|bind|bound)
# source: https://github.com/kubernetes/website/issues/7281
# wait: 10
# then: kubectl wait --for=condition=Ready --timeout=120s pod/profile pod/client
apiVersion: v1
kind: Pod
metadata: {name: profile, labels: {app: profile}}
spec:
  terminationGracePeriodSeconds: 1
  containers:
    - name: app
      image: balsa/busybox:1
      command: [httpd, -f, -p, "127.0.0.1:8080", -h, /www]
      ports: [{name: http, containerPort: 8080}]
---
apiVersion: v1
kind: Service
metadata: {name: profile}
spec:
  selector: {app: profile}
  ports: [{port: 80, targetPort: 8080}]
---
apiVersion: v1
kind: Pod
metadata: {name: client, labels: {app: client}}
spec:
  terminationGracePeriodSeconds: 1
  containers:
    - name: app
      image: balsa/busybox:1
      command: [sh, -c, "while true; do timeout 3 wget -q -O /dev/null http://profile; sleep 15; done"]
