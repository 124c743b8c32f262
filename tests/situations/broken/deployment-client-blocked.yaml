# object: deployment/front
# expect: only-back
# cause: policy only-back admits only tier=back; front is ready and logs timeouts
# wait: 30
# repaired: sh situations/works deployment/front back
apiVersion: apps/v1
kind: Deployment
metadata: {name: back}
spec:
  replicas: 1
  selector:
    matchLabels: {app: back}
  template:
    metadata:
      labels: {app: back, tier: back}
    spec:
      terminationGracePeriodSeconds: 1
      containers:
      - name: app
        image: balsa/busybox:1
        command: [sh, -c, mkdir -p /tmp/site; echo ok >/tmp/site/index.html; exec httpd -f -p 8080 -h /tmp/site]
---
apiVersion: v1
kind: Service
metadata: {name: back}
spec:
  selector: {app: back}
  ports:
  - {port: 80, targetPort: 8080}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: only-back}
spec:
  podSelector:
    matchLabels: {app: back}
  ingress:
  - from:
    - podSelector:
        matchLabels: {tier: back}
    ports:
    - {port: 8080}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: front}
spec:
  replicas: 1
  selector:
    matchLabels: {app: front}
  template:
    metadata:
      labels: {app: front, tier: front}
    spec:
      terminationGracePeriodSeconds: 1
      containers:
      - name: app
        image: balsa/busybox:1
        command: [sh, -c, 'while true; do timeout 3 wget -q -O- http://back:80; [ $? -lt 124 ] || echo "wget: download timed out"; sleep 8; done']
