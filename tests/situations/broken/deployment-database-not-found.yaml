# object: deployment/orders
# cause: DB_HOST names postgres.default.svc.cluster.local, which does not resolve: the Service postgres is in the namespace of the application, not in default.
# expect: (postgres\.default).*((not|n't|cannot|fails? to|unable to) (be )?resolve|unresolv|bad address|no Service|wrong namespace|not found|not exist|n't exist|missing|no such|absent)|((not|n't|cannot|fails? to|unable to) (be )?resolve|unresolv|bad address|no Service|wrong namespace|not found|not exist|n't exist|missing|no such|absent).*(postgres\.default)|(postgres).*(not in (the )?(namespace )?default|(other|different|wrong) namespace|no Service .*\bdefault)|(not in (the )?(namespace )?default|(other|different|wrong) namespace|no Service .*\bdefault).*(postgres)
# source: https://github.com/kubernetes/website/issues/26403
# wait: 40
# then: kubectl rollout status --timeout=180s deployment/postgres
# repaired: sh situations/works
apiVersion: apps/v1
kind: Deployment
metadata: {name: postgres}
spec:
  selector: {matchLabels: {app: postgres}}
  template:
    metadata: {labels: {app: postgres}}
    spec:
      terminationGracePeriodSeconds: 1
      containers:
        - name: app
          image: balsa/busybox:1
          command: [httpd, -f, -p, "8080", -h, /www]
          ports: [{name: http, containerPort: 8080}]
          readinessProbe: {httpGet: {path: /, port: http}, periodSeconds: 5, timeoutSeconds: 5}
---
apiVersion: v1
kind: Service
metadata: {name: postgres}
spec:
  selector: {app: postgres}
  ports: [{port: 5432, targetPort: http}]
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: orders}
spec:
  selector: {matchLabels: {app: orders}}
  template:
    metadata: {labels: {app: orders}}
    spec:
      terminationGracePeriodSeconds: 1
      containers:
        - name: app
          image: balsa/busybox:1
          command:
            - sh
            - -c
            - |
              echo "orders 1.4 starting"
              timeout 3 wget -q -O /dev/null "http://$DB_HOST:5432" || exit 1
              exec httpd -f -p 8080 -h /www
          env: [{name: DB_HOST, value: postgres.default.svc.cluster.local}]
