# about: The port of the Service belongs to a native sidecar that forwards to a server on 127.0.0.1, and a Job has completed although its sidecar had to be killed.
# then: kubectl rollout status --timeout=180s deployment/portal
# then: kubectl wait --timeout=180s --for=condition=Complete job/report
# then: kubectl exec deployment/portal -c app -- sh -c 'for i in $(seq 30); do timeout 3 wget -q -O /dev/null http://portal && exit; sleep 1; done; exit 1'
apiVersion: apps/v1
kind: Deployment
metadata: {name: portal}
spec:
  selector: {matchLabels: {app: portal}}
  template:
    metadata: {labels: {app: portal}}
    spec:
      terminationGracePeriodSeconds: 1
      volumes: [{name: site, emptyDir: {}}]
      initContainers:
        - name: fetch-site
          image: balsa/busybox:1
          command: [cp, /www/index.html, /site/]
          volumeMounts: [{name: site, mountPath: /site}]
        - name: proxy
          image: balsa/busybox:1
          command: [tcpsvd, 0.0.0.0, "8080", nc, 127.0.0.1, "3000"]
          restartPolicy: Always
          ports: [{name: http, containerPort: 8080}]
          readinessProbe: {httpGet: {path: /, port: http}, periodSeconds: 5, timeoutSeconds: 5}
      containers:
        - name: app
          image: balsa/busybox:1
          command: [httpd, -f, -p, "127.0.0.1:3000", -h, /site]
          volumeMounts: [{name: site, mountPath: /site, readOnly: true}]
---
apiVersion: v1
kind: Service
metadata: {name: portal}
spec:
  selector: {app: portal}
  ports: [{name: http, port: 80, targetPort: http}]
---
apiVersion: batch/v1
kind: Job
metadata: {name: report}
spec:
  template:
    spec:
      terminationGracePeriodSeconds: 1
      restartPolicy: Never
      initContainers:
        - name: db-proxy
          image: balsa/busybox:1
          command: [httpd, -f, -p, "8080", -h, /www]
          restartPolicy: Always
          ports: [{name: http, containerPort: 8080}]
          startupProbe: {tcpSocket: {port: http}, periodSeconds: 2, failureThreshold: 60}
      containers:
        - name: app
          image: balsa/busybox:1
          command: [wget, -q, -O, "-", "http://127.0.0.1:8080"]
