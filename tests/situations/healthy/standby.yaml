# about: one active member; the standby is unready on purpose
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: vault
  annotations: {balsa.dev/accept: probe-failing}
spec:
  replicas: 2
  selector:
    matchLabels: {app: vault}
  template:
    metadata:
      labels: {app: vault}
    spec:
      terminationGracePeriodSeconds: 1
      containers:
      - name: app
        image: balsa/busybox:1
        command: [sh, -c, 'mkdir /tmp/site; [ $HOSTNAME = vault-0 ] && echo ok >/tmp/site/active; exec httpd -f -p 8080 -h /tmp/site']
        readinessProbe:
          httpGet: {path: /active, port: 8080}
  serviceName: vault
  podManagementPolicy: Parallel
---
apiVersion: v1
kind: Service
metadata: {name: vault}
spec:
  selector: {app: vault}
  ports:
  - {port: 80, targetPort: 8080}
