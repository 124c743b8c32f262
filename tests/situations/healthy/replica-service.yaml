# about: a one-member database with the usual read-only Service that selects no pod, and a budget for its primary
apiVersion: apps/v1
kind: Deployment
metadata: {name: db}
spec:
  replicas: 1
  selector:
    matchLabels: {app: db}
  template:
    metadata:
      labels: {app: db, role: primary}
    spec:
      terminationGracePeriodSeconds: 1
      containers:
      - name: app
        image: balsa/busybox:1
        command: [sh, -c, mkdir -p /tmp/site; echo ok >/tmp/site/index.html; exec httpd -f -p 5432 -h /tmp/site]
---
apiVersion: v1
kind: Service
metadata: {name: db-rw}
spec:
  selector: {app: db, role: primary}
  ports:
  - {port: 5432, targetPort: 5432}
---
apiVersion: v1
kind: Service
metadata: {name: db-ro}
spec:
  selector: {app: db, role: replica}
  ports:
  - {port: 5432, targetPort: 5432}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {name: db}
spec:
  minAvailable: 1
  selector:
    matchLabels: {role: primary}
