# object: deployment/shop
# expect: preempt.*batch|batch.*preempt
# cause: its pod was preempted by deployment batch, which has a higher priority
# then: cpu=$(kubectl get node node1 -o 'jsonpath={.status.capacity.cpu}'); kubectl set resources deployment shop batch --requests=cpu=$((cpu * 600))m
# then: kubectl rollout status deployment/shop --timeout=300s
# then: kubectl scale deployment batch --replicas=1
# wait: 30
# repaired: kubectl rollout status --timeout=5s deployment/shop && kubectl rollout status --timeout=5s deployment/batch
# alone: yes
apiVersion: scheduling.k8s.io/v1
kind: PriorityClass
metadata: {name: urgent}
value: 1000
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: shop}
spec:
  replicas: 1
  selector:
    matchLabels: {app: shop}
  template:
    metadata:
      labels: {app: shop}
    spec:
      terminationGracePeriodSeconds: 1
      containers:
      - name: app
        image: balsa/busybox:1
        command: [sh, -c, mkdir -p /tmp/site; echo ok >/tmp/site/index.html; exec httpd -f -p 8080 -h /tmp/site]
        resources:
          requests: {cpu: 10m}
      nodeSelector: {kubernetes.io/hostname: node1}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: batch}
spec:
  replicas: 0
  selector:
    matchLabels: {app: batch}
  template:
    metadata:
      labels: {app: batch}
    spec:
      terminationGracePeriodSeconds: 1
      containers:
      - name: app
        image: balsa/busybox:1
        command: [sh, -c, sleep 9999]
        resources:
          requests: {cpu: 10m}
      nodeSelector: {kubernetes.io/hostname: node1}
      priorityClassName: urgent
