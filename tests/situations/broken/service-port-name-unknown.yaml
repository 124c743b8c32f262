# object: service/docs
# cause: The targetPort is the name web, and no container has a port of that name: it is called http.
# expect: \bweb\b.*port.*(no (container|port|pod)|none|not (declare|have|define|exist|found|match|name)|n't|\bhttp\b)|\bweb\b.*(no (container|port|pod)|none|not (declare|have|define|exist|found|match|name)|n't|\bhttp\b).*port|port.*\bweb\b.*(no (container|port|pod)|none|not (declare|have|define|exist|found|match|name)|n't|\bhttp\b)|port.*(no (container|port|pod)|none|not (declare|have|define|exist|found|match|name)|n't|\bhttp\b).*\bweb\b|(no (container|port|pod)|none|not (declare|have|define|exist|found|match|name)|n't|\bhttp\b).*\bweb\b.*port|(no (container|port|pod)|none|not (declare|have|define|exist|found|match|name)|n't|\bhttp\b).*port.*\bweb\b
# source: https://github.com/kubernetes/kubernetes/issues/109627
# wait: 5
# then: kubectl wait --for=condition=Ready --timeout=120s pod/docs
# repaired: sh situations/works service/docs docs
apiVersion: v1
kind: Pod
metadata: {name: docs, labels: {app: docs}}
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
metadata: {name: docs}
spec:
  selector: {app: docs}
  ports: [{port: 80, targetPort: web}]
