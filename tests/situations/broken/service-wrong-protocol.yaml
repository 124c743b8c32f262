# object: service/statsd
# cause: The port of the Service has the default protocol TCP, but the pod listens on 8125 with UDP.
# expect: \bTCP\b.*\bUDP\b|\bUDP\b.*\bTCP\b
# source: https://github.com/jackzampolin/tick-charts/issues/6
# wait: 10
# then: kubectl wait --for=condition=Ready --timeout=120s pod/statsd
# repaired: sh situations/works
apiVersion: v1
kind: Pod
metadata: {name: statsd, labels: {app: statsd}}
spec:
  terminationGracePeriodSeconds: 1
  containers:
    - name: app
      image: balsa/busybox:1
      command: [udpsvd, 0.0.0.0, "8125", cat]
      ports: [{containerPort: 8125, protocol: UDP}]
---
apiVersion: v1
kind: Service
metadata: {name: statsd}
spec:
  selector: {app: statsd}
  ports: [{port: 8125}]
