# object: service/api
# from: pod/client
# cause: The NetworkPolicy client-out allows egress only to the pods of api, and so blocks DNS on port 53.
# expect: client-out.*(DNS|\b53\b)|(DNS|\b53\b).*client-out
# source: https://github.com/kubernetes/website/issues/38267
# wait: 20
# then: kubectl wait --for=condition=Ready --timeout=120s pod/api pod/client
# repaired: sh situations/works client api
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: client-out}
spec:
  podSelector: {matchLabels: {app: client}}
  policyTypes: [Egress]
  egress:
    - to: [{podSelector: {matchLabels: {app: api}}}]
      ports: [{port: 8080}]
---
apiVersion: v1
kind: Pod
metadata: {name: api, labels: {app: api}}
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
metadata: {name: api}
spec:
  selector: {app: api}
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
      command: [sh, -c, "while true; do timeout 3 wget -q -O /dev/null http://api; sleep 15; done"]
