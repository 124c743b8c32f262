# object: service/shop
# cause: The selector says app=shop-web, the pod has app=shop.
# expect: no pod matches.*shop-web
# repaired: sh situations/works service/shop shop
apiVersion: v1
kind: Pod
metadata: {name: shop, labels: {app: shop}}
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
metadata: {name: shop}
spec:
  selector: {app: shop-web}
  ports: [{port: 80, targetPort: 8080}]
