# object: pod/waits-for-db
# cause: An init container waits for a database that never comes. It does not fail.
# expect: init container wait-for-db.*(running|not (finished|ended|exited))
# wait: 120
apiVersion: v1
kind: Service
metadata: {name: db}
spec:
  selector: {app: db}
  ports: [{port: 5432, targetPort: 5432}]
---
apiVersion: v1
kind: Pod
metadata: {name: waits-for-db}
spec:
  terminationGracePeriodSeconds: 1
  initContainers:
    - name: wait-for-db
      image: balsa/busybox:1
      command: [sh, -c, "until nc -w 2 db 5432 </dev/null; do echo waiting for db; sleep 5; done"]
  containers:
    - name: app
      image: balsa/busybox:1
      command: [sleep, "3600"]
