# object: statefulset/web
# cause: The new image does not exist, and the StatefulSet does not replace the broken pod by itself.
# expect: absent:2
# wait: 40
# then: kubectl rollout status --timeout=180s deployments,statefulsets && sleep 2
# then: kubectl set image statefulset/web app=absent:2
# repaired: sh situations/works
apiVersion: apps/v1
kind: StatefulSet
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
