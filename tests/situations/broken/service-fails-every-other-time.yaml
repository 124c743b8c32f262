# object: service/shop
# cause: The selector app=shop also matches the pod shop-worker, which does not listen on 8080, so half of the connections are refused.
# expect: shop-worker.*(8080|listen|selector|refus)|(8080|listen|selector|refus).*shop-worker
# source: https://github.com/storageos/helm-chart/pull/31
# wait: 10
# then: kubectl wait --for=condition=Ready --timeout=120s pod/shop-web pod/shop-worker
# repaired: sh situations/works
apiVersion: v1
kind: Pod
metadata: {name: shop-web, labels: {app: shop, role: web}}
spec:
  terminationGracePeriodSeconds: 1
  containers:
    - name: app
      image: balsa/busybox:1
      command: [httpd, -f, -p, "8080", -h, /www]
      ports: [{name: http, containerPort: 8080}]
---
apiVersion: v1
kind: Pod
metadata: {name: shop-worker, labels: {app: shop, role: worker}}
spec:
  terminationGracePeriodSeconds: 1
  containers:
    - name: app
      image: balsa/busybox:1
      command: [sleep, "3600"]
---
apiVersion: v1
kind: Service
metadata: {name: shop}
spec:
  selector: {app: shop}
  ports: [{port: 80, targetPort: 8080}]
