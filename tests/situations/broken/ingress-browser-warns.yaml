# object: ingress/blog
# cause: The Ingress names the TLS Secret blog-tls, which does not exist: it is called blog-cert. The controller serves its self-signed certificate.
# expect: (blog-tls).*(not found|not exist|n't exist|missing|no such|absent)|(not found|not exist|n't exist|missing|no such|absent).*(blog-tls)|no (TLS )?Secret \S*blog-tls
# source: https://github.com/kubernetes/ingress-nginx/issues/3834
# wait: 15
# then: d=$(mktemp -d) && openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes -days 365 -subj /CN=blog.wrong-certificate.localhost -addext subjectAltName=DNS:blog.wrong-certificate.localhost -keyout "$d/key" -out "$d/crt" && kubectl create secret tls blog-cert --key "$d/key" --cert "$d/crt" && rm -r "$d"
# then: kubectl rollout status --timeout=180s deployment/blog
# then: kubectl wait --timeout=180s --for='jsonpath={.status.loadBalancer.ingress}' ingress/blog
# repaired: sh situations/works
apiVersion: apps/v1
kind: Deployment
metadata: {name: blog}
spec:
  selector: {matchLabels: {app: blog}}
  template:
    metadata: {labels: {app: blog}}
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
metadata: {name: blog}
spec:
  selector: {app: blog}
  ports: [{name: http, port: 80, targetPort: http}]
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata: {name: blog}
spec:
  tls: [{hosts: [blog.wrong-certificate.localhost], secretName: blog-tls}]
  rules:
    - host: blog.wrong-certificate.localhost
      http:
        paths:
          - {path: /, pathType: Prefix, backend: {service: {name: blog, port: {number: 80}}}}
