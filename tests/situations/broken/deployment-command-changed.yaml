# object: deployment/web
# expect: serve-it
# cause: the command was changed to one that does not exist
# then: kubectl rollout status deployment/web --timeout=300s
# then: kubectl patch deployment web -p '{"spec":{"template":{"spec":{"containers":[{"name":"app","command":["serve-it"]}]}}}}'
# wait: 30
# repaired: kubectl rollout status --timeout=5s deployment/web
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
