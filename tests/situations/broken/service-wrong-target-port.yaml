# object: service/cart
# cause: The Service sends to port 80, the pod declares and listens on 8080: connection refused.
# expect: (targetPort|port) 80\b.*8080
# repaired: sh situations/works service/cart cart
apiVersion: v1
kind: Pod
metadata: {name: cart, labels: {app: cart}}
spec:
  terminationGracePeriodSeconds: 1
  containers:
    - name: app
      image: balsa/busybox:1
      command: [sh, -c, "echo ok > /tmp/index.html; exec httpd -f -p 8080 -h /tmp"]
      ports: [{name: http, containerPort: 8080}]
---
apiVersion: v1
kind: Service
metadata: {name: cart}
spec:
  selector: {app: cart}
  ports: [{port: 80, targetPort: 80}]
