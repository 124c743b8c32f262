# object: deployment/no-account
# cause: No pod is created: the ServiceAccount does not exist.
# expect: service ?account.*billing.*not found
# repaired: sh situations/works
apiVersion: apps/v1
kind: Deployment
metadata: {name: no-account}
spec:
  selector: {matchLabels: {app: no-account}}
  template:
    metadata: {labels: {app: no-account}}
    spec:
      terminationGracePeriodSeconds: 1
      serviceAccountName: billing
      containers:
        - name: app
          image: balsa/busybox:1
          command: [sleep, "3600"]
