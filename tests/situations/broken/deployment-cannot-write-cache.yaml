# object: deployment/render
# cause: The container exits because it cannot create /var/cache: readOnlyRootFilesystem is set, and no volume is mounted there.
# expect: readOnlyRootFilesystem|read-only root|/var/cache.*read-only|read-only.*/var/cache
# source: https://github.com/openobserve/openobserve-helm-chart/issues/54
# wait: 25
# repaired: sh situations/works
apiVersion: apps/v1
kind: Deployment
metadata: {name: render}
spec:
  selector: {matchLabels: {app: render}}
  template:
    metadata: {labels: {app: render}}
    spec:
      terminationGracePeriodSeconds: 1
      containers:
        - name: app
          image: balsa/busybox:1
          command: [sh, -c, "mkdir -p /var/cache/render && exec sleep 3600"]
          securityContext: {readOnlyRootFilesystem: true}
