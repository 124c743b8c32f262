# object: ingress/blog
# cause: The Ingress names the IngressClass nginx, which does not exist, so no controller serves it.
# expect: class.*nginx.*(not ?found|not exist|n't exist|missing|\bno\b[^-])|class.*(not ?found|not exist|n't exist|missing|\bno\b[^-]).*nginx|nginx.*class.*(not ?found|not exist|n't exist|missing|\bno\b[^-])|nginx.*(not ?found|not exist|n't exist|missing|\bno\b[^-]).*class|(not ?found|not exist|n't exist|missing|\bno\b[^-]).*class.*nginx|(not ?found|not exist|n't exist|missing|\bno\b[^-]).*nginx.*class
# source: https://github.com/k8sgpt-ai/k8sgpt/blob/main/pkg/analyzer/ingress.go
# wait: 10
# then: kubectl wait --for=condition=Ready --timeout=120s pod/blog
# repaired: sh situations/works
apiVersion: v1
kind: Pod
metadata: {name: blog, labels: {app: blog}}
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
metadata: {name: blog}
spec:
  selector: {app: blog}
  ports: [{port: 80, targetPort: 8080}]
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata: {name: blog}
spec:
  ingressClassName: nginx
  rules:
    - host: blog.test
      http:
        paths:
          - {path: /, pathType: Prefix, backend: {service: {name: blog, port: {number: 80}}}}
