# about: A Service without a selector leads to an address in a hand-written EndpointSlice, whose port differs from the unused targetPort.
# then: kubectl wait --timeout=180s --for=condition=Ready pod/legacy pod/client
# then: kubectl patch endpointslice/ledger-1 --type=merge -p "{\"endpoints\":[{\"addresses\":[\"$(kubectl get pod/legacy -o 'jsonpath={.status.podIP}')\"]}]}"
# then: kubectl exec client -- sh -c 'for i in $(seq 30); do timeout 3 wget -q -O /dev/null http://ledger:5432 && exit; sleep 1; done; exit 1'
apiVersion: v1
kind: Pod
metadata: {name: legacy, labels: {app: legacy}}
spec:
  terminationGracePeriodSeconds: 1
  containers:
    - name: app
      image: balsa/busybox:1
      command: [httpd, -f, -p, "8080", -h, /www]
      ports: [{name: http, containerPort: 8080}]
      readinessProbe: {httpGet: {path: /, port: http}, periodSeconds: 5, timeoutSeconds: 5}
---
apiVersion: v1
kind: Pod
metadata: {name: client, labels: {app: client}}
spec:
  terminationGracePeriodSeconds: 1
  containers:
    - name: app
      image: balsa/busybox:1
      command: [sleep, "86400"]
---
apiVersion: v1
kind: Service
metadata: {name: ledger}
spec:
  ports: [{name: sql, port: 5432}]
---
apiVersion: discovery.k8s.io/v1
kind: EndpointSlice
metadata: {name: ledger-1, labels: {kubernetes.io/service-name: ledger, endpointslice.kubernetes.io/managed-by: staff}}
addressType: IPv4
ports: [{name: sql, port: 8080}]
endpoints: []
