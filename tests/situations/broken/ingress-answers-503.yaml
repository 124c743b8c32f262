# object: ingress/charts
# cause: The Ingress asks for port 8086, the port of the container, but the Service charts only has port 80.
# expect: (\b8086\b).*(no (such )?port|not (have|expose|offer|list|define|declare|a port)|n't (have|expose)|\b80\b|not found|not exist|n't exist|missing|no such|absent)|(no (such )?port|not (have|expose|offer|list|define|declare|a port)|n't (have|expose)|\b80\b|not found|not exist|n't exist|missing|no such|absent).*(\b8086\b)
# source: https://github.com/influxdata/helm-charts/pull/391
# wait: 15
# then: kubectl rollout status --timeout=180s deployment/charts
# then: kubectl wait --timeout=180s --for='jsonpath={.status.loadBalancer.ingress}' ingress/charts
# repaired: sh situations/works
apiVersion: apps/v1
kind: Deployment
metadata: {name: charts}
spec:
  selector: {matchLabels: {app: charts}}
  template:
    metadata: {labels: {app: charts}}
    spec:
      terminationGracePeriodSeconds: 1
      containers:
        - name: app
          image: balsa/busybox:1
          command: [httpd, -f, -p, "8086", -h, /www]
          ports: [{name: http, containerPort: 8086}]
---
apiVersion: v1
kind: Service
metadata: {name: charts}
spec:
  selector: {app: charts}
  ports: [{name: http, port: 80, targetPort: http}]
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata: {name: charts}
spec:
  rules:
    - host: charts.answers-503.localhost
      http:
        paths:
          - {path: /, pathType: Prefix, backend: {service: {name: charts, port: {number: 8086}}}}
