# about: A Service of type ExternalName, without selector, ports or endpoints, keeps the old name of a renamed Service working.
# then: kubectl rollout status --timeout=180s deployment/billing-v2
# then: kubectl rollout status --timeout=180s deployment/client
# then: kubectl exec deployment/client -- sh -c 'for i in $(seq 30); do timeout 3 wget -q -O /dev/null http://billing && exit; sleep 1; done; exit 1'
apiVersion: apps/v1
kind: Deployment
metadata: {name: billing-v2}
spec:
  selector: {matchLabels: {app: billing-v2}}
  template:
    metadata: {labels: {app: billing-v2}}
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
metadata: {name: billing-v2}
spec:
  selector: {app: billing-v2}
  ports: [{name: http, port: 80, targetPort: http}]
---
apiVersion: v1
kind: Service
metadata: {name: billing}
spec:
  type: ExternalName
  externalName: billing-v2.external-name.svc.cluster.local
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: client}
spec:
  selector: {matchLabels: {app: client}}
  template:
    metadata: {labels: {app: client}}
    spec:
      terminationGracePeriodSeconds: 1
      containers:
        - name: app
          image: balsa/busybox:1
          command: [sleep, "86400"]
          env: [{name: BILLING_URL, value: "http://billing"}]
