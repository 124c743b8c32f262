# A web server that needs two seconds to start and exits at once on SIGTERM, as many do.
apiVersion: apps/v1
kind: Deployment
metadata: {name: web}
spec:
  selector: {matchLabels: {app: web}}
  template:
    metadata: {labels: {app: web}}
    spec:
      containers:
        - name: web
          image: balsa/busybox:1
          command: [sh, -c, "trap exit TERM; sleep 2; httpd -f -p 8080 -h /www & wait"]
---
apiVersion: v1
kind: Service
metadata: {name: web}
spec:
  selector: {app: web}
  ports: [{port: 80, targetPort: 8080}]
