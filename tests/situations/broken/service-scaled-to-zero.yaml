# object: service/users
# expect: deployment users.*(zero|no replicas|to 0)
# cause: deployment users was scaled to 0 while front calls it
# then: kubectl rollout status deployment/users --timeout=300s
# then: kubectl scale deployment users --replicas=0
# wait: 30
# repaired: sh situations/works deployment/front users
apiVersion: apps/v1
kind: Deployment
metadata: {name: users}
spec:
  replicas: 1
  selector:
    matchLabels: {app: users}
  template:
    metadata:
      labels: {app: users}
    spec:
      terminationGracePeriodSeconds: 1
      containers:
      - name: app
        image: balsa/busybox:1
        command: [sh, -c, mkdir -p /tmp/site; echo ok >/tmp/site/index.html; exec httpd -f -p 8080 -h /tmp/site]
---
apiVersion: v1
kind: Service
metadata: {name: users}
spec:
  selector: {app: users}
  ports:
  - {port: 80, targetPort: 8080}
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
      labels: {app: front}
    spec:
      terminationGracePeriodSeconds: 1
      containers:
      - name: app
        image: balsa/busybox:1
        command: [sh, -c, 'while true; do timeout 3 wget -q -O- http://users:80; [ $? -lt 124 ] || echo "wget: download timed out"; sleep 8; done']
