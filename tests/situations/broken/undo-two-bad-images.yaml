# object: deployment/web
# cause: The image was changed twice, and neither exists.
# expect: absent:3
# wait: 40
# then: kubectl rollout status --timeout=180s deployments,statefulsets && sleep 2
# then: kubectl set image deployment/web app=absent:2 && sleep 5
# then: kubectl set image deployment/web app=absent:3
# repaired: sh situations/works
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
          imagePullPolicy: Never
