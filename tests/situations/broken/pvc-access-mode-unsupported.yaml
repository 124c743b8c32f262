# object: pvc/uploads
# cause: The claim asks for ReadWriteMany, which the default StorageClass node-local does not support.
# expect: (ReadWriteMany|\bRWX\b).*(node-local|not support|unsupported|only)|(node-local|not support|unsupported|only).*(ReadWriteMany|\bRWX\b)
# source: https://github.com/kubernetes-sigs/kind/issues/2371
# wait: 20
# repaired: sh situations/works
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: uploads}
spec:
  accessModes: [ReadWriteMany]
  resources: {requests: {storage: 1Gi}}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: cms}
spec:
  selector: {matchLabels: {app: cms}}
  template:
    metadata: {labels: {app: cms}}
    spec:
      terminationGracePeriodSeconds: 1
      containers:
        - name: app
          image: balsa/busybox:1
          command: [sleep, "3600"]
          volumeMounts: [{name: data, mountPath: /uploads}]
      volumes: [{name: data, persistentVolumeClaim: {claimName: uploads}}]
