# object: deployment/web
# cause: The memory limit is above the maximum of the LimitRange.
# expect: maximum memory
# wait: 40
# repaired: sh situations/works
apiVersion: v1
kind: LimitRange
metadata: {name: small}
spec: {limits: [{type: Container, max: {memory: 64Mi}}]}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: web}
spec:
  selector: {matchLabels: {app: web}}
  template:
    metadata: {labels: {app: web}}
    spec:
      terminationGracePeriodSeconds: 1
      containers:
        - name: app
          image: balsa/busybox:1
          command: [httpd, -f, -p, "8080"]
          resources: {limits: {memory: 1Gi}}
