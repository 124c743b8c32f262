# object: deployment/catalog
# cause: The server needs 60 seconds to listen on port 8080, and the liveness probe kills it after about 15, before it has started. There is no startup probe.
# expect: liveness.*(kill|restart).*(8080|startup ?probe|initialDelay)|liveness.*(8080|startup ?probe|initialDelay).*(kill|restart)|(kill|restart).*liveness.*(8080|startup ?probe|initialDelay)|(kill|restart).*(8080|startup ?probe|initialDelay).*liveness|(8080|startup ?probe|initialDelay).*liveness.*(kill|restart)|(8080|startup ?probe|initialDelay).*(kill|restart).*liveness
# source: https://github.com/treeverse/charts/issues/143
# repaired: sh situations/works
# wait: 90
apiVersion: apps/v1
kind: Deployment
metadata: {name: catalog}
spec:
  selector: {matchLabels: {app: catalog}}
  template:
    metadata: {labels: {app: catalog}}
    spec:
      terminationGracePeriodSeconds: 1
      containers:
        - name: app
          image: balsa/busybox:1
          command: [sh, -c, "echo loading the index; sleep 60; exec httpd -f -p 8080 -h /www"]
          ports: [{name: http, containerPort: 8080}]
          livenessProbe: {httpGet: {path: /, port: 8080}, periodSeconds: 5}
          readinessProbe: {httpGet: {path: /, port: 8080}, periodSeconds: 5}
