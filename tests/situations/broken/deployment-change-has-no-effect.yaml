# object: deployment/billing
# cause: The Deployment is paused, so its changed template is not rolled out.
# expect: \bpaused\b
# source: https://github.com/kubernetes/website/issues/26253
# wait: 5
# then: kubectl rollout status --timeout=120s deployment/billing
# then: kubectl rollout pause deployment/billing
# then: kubectl set env deployment/billing VERSION=2
# repaired: sh situations/works
# severity: note
apiVersion: apps/v1
kind: Deployment
metadata: {name: billing}
spec:
  selector: {matchLabels: {app: billing}}
  template:
    metadata: {labels: {app: billing}}
    spec:
      terminationGracePeriodSeconds: 1
      containers:
        - name: app
          image: balsa/busybox:1
          command: [sleep, "3600"]
          env: [{name: VERSION, value: "1"}]
