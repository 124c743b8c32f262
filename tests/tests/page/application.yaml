# For faults.rs.
---
{apiVersion: v1, kind: ServiceAccount, metadata: {name: db}}
---
{apiVersion: v1, kind: ServiceAccount, metadata: {name: without-pods}}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: db}
spec:
  selector: {matchLabels: {app: db}}
  template:
    metadata: {labels: {app: db}}
    spec:
      serviceAccountName: db
      terminationGracePeriodSeconds: 1
      containers:
        - name: db
          image: balsa/busybox:1
          command: [sh, -c, "echo some data >/data/file; exec sleep 9000"]
          volumeMounts: [{name: data, mountPath: /data}]
  volumeClaimTemplates:
    - metadata: {name: data}
      spec: {storageClassName: chaos, accessModes: [ReadWriteOnce], resources: {requests: {storage: 64Mi}}}
