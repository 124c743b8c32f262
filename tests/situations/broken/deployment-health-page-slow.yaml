# object: deployment/search
# cause: The health page answers after 3 seconds, and the readiness probe has the default timeout of 1 second.
# expect: readiness.*(timeout|timed? ?s? out|deadline exceeded)|(timeout|timed? ?s? out|deadline exceeded).*readiness
# source: https://github.com/kubernetes/kubernetes/issues/51096
# wait: 35
# repaired: sh situations/works
apiVersion: apps/v1
kind: Deployment
metadata: {name: search}
spec:
  selector: {matchLabels: {app: search}}
  template:
    metadata: {labels: {app: search}}
    spec:
      terminationGracePeriodSeconds: 1
      containers:
        - name: app
          image: balsa/busybox:1
          command:
            - sh
            - -c
            - |
              mkdir -p /tmp/cgi-bin
              printf '#!/bin/sh\nsleep 3\necho Content-Type: text/plain\necho\necho ok\n' >/tmp/cgi-bin/health
              chmod +x /tmp/cgi-bin/health
              exec httpd -f -p 8080 -h /tmp
          ports: [{name: http, containerPort: 8080}]
          readinessProbe: {httpGet: {path: /cgi-bin/health, port: 8080}}
