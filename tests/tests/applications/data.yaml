# For data.rs.
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: data}
spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Mi}}}
---
apiVersion: v1
kind: Service
metadata: {name: db}
spec: {selector: {app: db, serves: "yes"}, ports: [{port: 8080}]}
---
apiVersion: v1
kind: Pod
metadata: {name: bystander, labels: {app: db}}
spec: {terminationGracePeriodSeconds: 0, containers: [{name: c, image: "balsa/busybox:1", command: [sleep, "9999"]}]}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: db}
spec:
  strategy: {type: Recreate}
  selector: {matchLabels: {app: db}}
  template:
    metadata: {labels: {app: db, serves: "yes"}}
    spec:
      terminationGracePeriodSeconds: 15
      volumes: [{name: data, persistentVolumeClaim: {claimName: data}}]
      containers:
        - name: db
          image: balsa/busybox:1
          volumeMounts: [{name: data, mountPath: /data}]
          command:
            - sh
            - -c
            - |
              [ -e /data/lock ] && [ "$(cat /data/lock)" != "$HOSTNAME" ] && touch /data/two-writers
              echo "$HOSTNAME" >/data/lock
              trap 'sleep 12; rm /data/lock; exit' TERM
              httpd -f -p 8080 -h /www & wait
