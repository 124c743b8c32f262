# object: service/cache
# from: pod/client
# cause: The Service has internalTrafficPolicy Local, and its only pod is on node1, while the client is on node2.
# expect: traffic ?Policy.*\bLocal\b.*(node2|same node|its node|own node|client.s node)|traffic ?Policy.*(node2|same node|its node|own node|client.s node).*\bLocal\b|\bLocal\b.*traffic ?Policy.*(node2|same node|its node|own node|client.s node)|\bLocal\b.*(node2|same node|its node|own node|client.s node).*traffic ?Policy|(node2|same node|its node|own node|client.s node).*traffic ?Policy.*\bLocal\b|(node2|same node|its node|own node|client.s node).*\bLocal\b.*traffic ?Policy
# source: https://github.com/kubernetes/kubernetes/issues/121371
# wait: 10
# then: kubectl wait --for=condition=Ready --timeout=120s pod/cache pod/client
# repaired: sh situations/works client cache
apiVersion: v1
kind: Pod
metadata: {name: cache, labels: {app: cache}}
spec:
  terminationGracePeriodSeconds: 1
  nodeSelector: {kubernetes.io/hostname: node1}
  containers:
    - name: app
      image: balsa/busybox:1
      command: [httpd, -f, -p, "8080", -h, /www]
      ports: [{name: http, containerPort: 8080}]
---
apiVersion: v1
kind: Service
metadata: {name: cache}
spec:
  internalTrafficPolicy: Local
  selector: {app: cache}
  ports: [{port: 80, targetPort: 8080}]
---
apiVersion: v1
kind: Pod
metadata: {name: client, labels: {app: client}}
spec:
  terminationGracePeriodSeconds: 1
  nodeSelector: {kubernetes.io/hostname: node2}
  containers:
    - name: app
      image: balsa/busybox:1
      command: [sh, -c, "while true; do timeout 3 wget -q -O /dev/null http://cache; sleep 15; done"]
