# object: deployment/store
# cause: The rollout is stuck because the new image registry.invalid/store:2.1 cannot be pulled. The old pods still serve.
# expect: registry\.invalid/store:2\.1.*pull|pull.*registry\.invalid/store:2\.1
# source: https://github.com/kubernetes/kubernetes/issues/40207
# wait: 50
# then: kubectl wait --for=condition=Available --timeout=120s deployment/store
# then: kubectl set image deployment/store app=registry.invalid/store:2.1
# repaired: sh situations/works
apiVersion: apps/v1
kind: Deployment
metadata: {name: store}
spec:
  replicas: 2
  progressDeadlineSeconds: 40
  selector: {matchLabels: {app: store}}
  template:
    metadata: {labels: {app: store}}
    spec:
      terminationGracePeriodSeconds: 1
      containers:
        - name: app
          image: balsa/busybox:1
          command: [httpd, -f, -p, "8080", -h, /www]
          ports: [{name: http, containerPort: 8080}]
