# about: the chart always lists https, TLS is off; optional ConfigMap and Secret are absent
apiVersion: apps/v1
kind: Deployment
metadata: {name: web}
spec:
  replicas: 1
  selector:
    matchLabels: {app: web}
  template:
    metadata:
      labels: {app: web}
    spec:
      terminationGracePeriodSeconds: 1
      containers:
      - name: app
        image: balsa/busybox:1
        command: [sh, -c, mkdir -p /tmp/site; echo ok >/tmp/site/index.html; exec httpd -f -p 8080 -h /tmp/site]
        envFrom:
        - configMapRef: {name: extra, optional: true}
      imagePullSecrets:
      - {name: absent}
---
apiVersion: v1
kind: Service
metadata: {name: web}
spec:
  selector: {app: web}
  ports:
  - {name: http, port: 80, targetPort: 8080}
  - {name: https, port: 443, targetPort: 8443}
