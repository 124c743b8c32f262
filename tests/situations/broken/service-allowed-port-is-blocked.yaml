# object: service/stock
# from: pod/client
# cause: The NetworkPolicy stock-in allows port 80 of the Service, but policies apply to the port of the pod, 8080.
# expect: stock-in.*\b8080\b|\b8080\b.*stock-in
# source: https://github.com/projectcalico/calico/issues/8049
# wait: 10
# then: kubectl wait --for=condition=Ready --timeout=120s pod/stock pod/client
# repaired: sh situations/works client stock
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: stock-in}
spec:
  podSelector: {matchLabels: {app: stock}}
  ingress:
    - from: [{podSelector: {matchLabels: {app: client}}}]
      ports: [{port: 80}]
---
apiVersion: v1
kind: Pod
metadata: {name: stock, labels: {app: stock}}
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
metadata: {name: stock}
spec:
  selector: {app: stock}
  ports: [{port: 80, targetPort: 8080}]
---
apiVersion: v1
kind: Pod
metadata: {name: client, labels: {app: client}}
spec:
  terminationGracePeriodSeconds: 1
  containers:
    - name: app
      image: balsa/busybox:1
      command: [sh, -c, "while true; do timeout 3 wget -q -O /dev/null http://stock; sleep 15; done"]
