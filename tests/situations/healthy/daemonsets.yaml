# about: One DaemonSet runs on every node behind a node-local Service, and another on the one node that its affinity names.
# then: kubectl rollout status --timeout=180s daemonset/log-agent
# then: kubectl rollout status --timeout=180s daemonset/disk-agent
# then: kubectl exec daemonset/disk-agent -- sh -c 'for i in $(seq 30); do timeout 3 wget -q -O /dev/null http://log-agent && exit; sleep 1; done; exit 1'
apiVersion: apps/v1
kind: DaemonSet
metadata: {name: log-agent}
spec:
  selector: {matchLabels: {app: log-agent}}
  template:
    metadata: {labels: {app: log-agent}}
    spec:
      terminationGracePeriodSeconds: 1
      nodeSelector: {kubernetes.io/os: linux}
      tolerations: [{operator: Exists}]
      containers:
        - name: app
          image: balsa/busybox:1
          command: [httpd, -f, -p, "8080", -h, /www]
          ports: [{name: http, containerPort: 8080}]
          readinessProbe: {httpGet: {path: /, port: http}, periodSeconds: 5, timeoutSeconds: 5}
---
apiVersion: v1
kind: Service
metadata: {name: log-agent}
spec:
  internalTrafficPolicy: Local
  selector: {app: log-agent}
  ports: [{name: http, port: 80, targetPort: http}]
---
apiVersion: apps/v1
kind: DaemonSet
metadata: {name: disk-agent}
spec:
  selector: {matchLabels: {app: disk-agent}}
  template:
    metadata: {labels: {app: disk-agent}}
    spec:
      terminationGracePeriodSeconds: 1
      affinity:
        nodeAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            nodeSelectorTerms:
              - matchExpressions: [{key: kubernetes.io/hostname, operator: In, values: [node2]}]
      containers:
        - name: app
          image: balsa/busybox:1
          command: [sleep, "86400"]
