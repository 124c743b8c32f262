# object: deployment/web
# cause: The name of the image has a typo.
# expect: bussybox
# wait: 40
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
          image: balsa/bussybox:1
          command: [httpd, -f, -p, "8080"]
          imagePullPolicy: Never
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: other}
spec:
  selector: {matchLabels: {app: other}}
  template:
    metadata: {labels: {app: other}}
    spec:
      terminationGracePeriodSeconds: 1
      containers:
        - name: app
          image: balsa/busybox:1
          command: [httpd, -f, -p, "8080"]
