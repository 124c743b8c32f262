# object: ingress/pay
# cause: The NetworkPolicy own-pods-only admits only pods of the same namespace, and so blocks the ingress controller in kube-system.
# expect: own-pods-only.*(controller|proxy|balsa-ingress|kube-system)|(controller|proxy|balsa-ingress|kube-system).*own-pods-only
# source: https://github.com/kubernetes/kubernetes/issues/112467
# wait: 30
# then: kubectl wait --for=condition=Ready --timeout=120s pod/pay
# repaired: sh situations/works
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: own-pods-only}
spec:
  podSelector: {}
  ingress:
    - from: [{podSelector: {}}]
---
apiVersion: v1
kind: Pod
metadata: {name: pay, labels: {app: pay}}
spec:
  terminationGracePeriodSeconds: 1
  containers:
    - name: app
      image: balsa/busybox:1
      command: [httpd, -f, -p, "8080", -h, /www]
      ports: [{name: http, containerPort: 8080}]
---
apiVersion: v1
kind: Service
metadata: {name: pay}
spec:
  selector: {app: pay}
  ports: [{port: 80, targetPort: 8080}]
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata: {name: pay}
spec:
  rules:
    - host: pay.test
      http:
        paths:
          - {path: /, pathType: Prefix, backend: {service: {name: pay, port: {number: 80}}}}
