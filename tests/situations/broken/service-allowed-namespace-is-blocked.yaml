# object: service/prices
# from: pod/client
# cause: The NetworkPolicy prices-in admits namespaces with the label name=service-allowed-namespace-is-blocked, which the namespace of the client does not have.
# expect: prices-in.*(namespaceSelector|namespaces?\b.*(label|\bname ?[=:])|label.*namespace)|(namespaceSelector|namespaces?\b.*(label|\bname ?[=:])|label.*namespace).*prices-in
# source: https://github.com/kubernetes/kubernetes/issues/47797
# wait: 10
# then: kubectl wait --for=condition=Ready --timeout=120s pod/prices pod/client
# repaired: sh situations/works client prices
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: prices-in}
spec:
  podSelector: {matchLabels: {app: prices}}
  ingress:
    - from: [{namespaceSelector: {matchLabels: {name: service-allowed-namespace-is-blocked}}}]
---
apiVersion: v1
kind: Pod
metadata: {name: prices, labels: {app: prices}}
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
metadata: {name: prices}
spec:
  selector: {app: prices}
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
      command: [sh, -c, "while true; do timeout 3 wget -q -O /dev/null http://prices; sleep 15; done"]
