# object: pv/old-release-disk
# cause: The volume is still bound to the claim data-old-0, which an uninstall left behind, so the finalizer kubernetes.io/pv-protection stays.
# expect: (data-old-0).*(bound|\buse[sd]?\b|pv-protection|still|holds?|claimed)|(bound|\buse[sd]?\b|pv-protection|still|holds?|claimed).*(data-old-0)|(\bbound\b).*(claim|PVC)|(claim|PVC).*(\bbound\b)
# source: https://github.com/kubernetes/kubernetes/issues/81101
# wait: 40
# then: kubectl wait --timeout=180s --for='jsonpath={.status.phase}=Bound' pvc/data-old-0
# then: kubectl delete pv/old-release-disk --wait=false
# command: none
apiVersion: v1
kind: PersistentVolume
metadata: {name: old-release-disk}
spec:
  storageClassName: old-release
  capacity: {storage: 1Gi}
  accessModes: [ReadWriteOnce]
  hostPath: {path: /tmp/old-release-disk}
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: data-old-0}
spec:
  storageClassName: old-release
  accessModes: [ReadWriteOnce]
  resources: {requests: {storage: 1Gi}}
