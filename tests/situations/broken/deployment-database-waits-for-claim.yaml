# object: deployment/api
# expect: claim|nfs
# cause: the database cannot start because its claim names a missing class; api fails to connect to it
# wait: 130
# repaired: sh situations/works
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: db}
spec:
  accessModes: [ReadWriteOnce]
  resources:
    requests: {storage: 10Mi}
  storageClassName: nfs
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: db}
spec:
  replicas: 1
  selector:
    matchLabels: {app: db}
  template:
    metadata:
      labels: {app: db}
    spec:
      terminationGracePeriodSeconds: 1
      containers:
      - name: app
        image: balsa/busybox:1
        command: [sh, -c, mkdir -p /tmp/site; echo ok >/tmp/site/index.html; exec httpd -f -p 5432 -h /tmp/site]
        volumeMounts:
        - {name: data, mountPath: /data}
      volumes:
      - name: data
        persistentVolumeClaim: {claimName: db}
---
apiVersion: v1
kind: Service
metadata: {name: db}
spec:
  selector: {app: db}
  ports:
  - {port: 5432, targetPort: 5432}
---
apiVersion: v1
kind: ConfigMap
metadata: {name: program}
data: {main: 'nc -w 3 $DB_HOST.$(cat /var/run/secrets/kubernetes.io/serviceaccount/namespace).svc.cluster.local. 5432 -e true 2>/dev/null || { echo "Error: connect ECONNREFUSED
    $DB_SERVICE_HOST:5432"; exit 1; }

    exec sleep 9999

    '}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: api}
spec:
  replicas: 1
  selector:
    matchLabels: {app: api}
  template:
    metadata:
      labels: {app: api}
    spec:
      terminationGracePeriodSeconds: 1
      containers:
      - name: app
        image: balsa/busybox:1
        env:
        - {name: DB_HOST, value: db}
        command: [sh, /program/main]
        volumeMounts:
        - {name: program, mountPath: /program}
      volumes:
      - name: program
        configMap: {name: program}
