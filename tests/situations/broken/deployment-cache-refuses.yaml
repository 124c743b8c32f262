# object: deployment/queue-worker
# cause: The program connects to 127.0.0.1:6379, its own pod, where nothing listens. Redis runs in another pod, behind the Service redis.
# expect: (127\.0\.0\.1|localhost|loopback).*(Service|own pod|itself|another pod|nothing .*listens|no container|REDIS_HOST)|(Service|own pod|itself|another pod|nothing .*listens|no container|REDIS_HOST).*(127\.0\.0\.1|localhost|loopback)
# source: https://github.com/bitnami/charts/issues/9818
# wait: 40
# then: kubectl rollout status --timeout=180s deployment/redis
# repaired: sh situations/works
apiVersion: apps/v1
kind: Deployment
metadata: {name: redis}
spec:
  selector: {matchLabels: {app: redis}}
  template:
    metadata: {labels: {app: redis}}
    spec:
      terminationGracePeriodSeconds: 1
      containers:
        - name: app
          image: balsa/busybox:1
          command: [httpd, -f, -p, "6379", -h, /www]
          ports: [{containerPort: 6379}]
---
apiVersion: v1
kind: Service
metadata: {name: redis}
spec:
  selector: {app: redis}
  ports: [{port: 6379}]
---
apiVersion: v1
kind: ConfigMap
metadata: {name: worker-env}
data: {REDIS_HOST: 127.0.0.1, QUEUE: mail}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: queue-worker}
spec:
  selector: {matchLabels: {app: queue-worker}}
  template:
    metadata: {labels: {app: queue-worker}}
    spec:
      terminationGracePeriodSeconds: 1
      containers:
        - name: app
          image: balsa/busybox:1
          command:
            - sh
            - -c
            - |
              timeout 3 wget -q -O /dev/null "http://$REDIS_HOST:6379" || { echo "Error: connect ECONNREFUSED $REDIS_HOST:6379" >&2; exit 1; }
              exec sleep 86400
          envFrom: [{configMapRef: {name: worker-env}}]
