# object: pod/library
# cause: The claim books asks for 10Gi of the volume library-disk, which has only 1Gi, so it does not bind.
# expect: too small|smaller than|(larger|bigger|more) than.*(volume|PV|library-disk|capacity)|(\b10 ?Gi).*(\b1 ?Gi)|(\b1 ?Gi).*(\b10 ?Gi)
# source: https://github.com/rancher/dashboard/issues/2448
# wait: 25
# repaired: sh situations/works
apiVersion: v1
kind: PersistentVolume
metadata: {name: library-disk}
spec:
  storageClassName: ""
  capacity: {storage: 1Gi}
  accessModes: [ReadWriteOnce]
  hostPath: {path: /tmp/library-disk}
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: books}
spec:
  storageClassName: ""
  volumeName: library-disk
  accessModes: [ReadWriteOnce]
  resources: {requests: {storage: 10Gi}}
---
apiVersion: v1
kind: Pod
metadata: {name: library, labels: {app: library}}
spec:
  terminationGracePeriodSeconds: 1
  volumes: [{name: books, persistentVolumeClaim: {claimName: books}}]
  containers:
    - name: app
      image: balsa/busybox:1
      command: [sleep, "86400"]
      volumeMounts: [{name: books, mountPath: /books}]
