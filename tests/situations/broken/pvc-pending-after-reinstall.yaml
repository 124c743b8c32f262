# object: pvc/photos
# cause: The volume kept-photos is Released: its claimRef still names the deleted claim of the same name, so the new claim cannot bind.
# expect: kept-photos.*(Released|claimRef|(deleted|earlier|previous|old|different|another) claim)|(Released|claimRef|(deleted|earlier|previous|old|different|another) claim).*kept-photos
# source: https://github.com/kubernetes-csi/csi-driver-nfs/issues/257
# wait: 20
# then: kubectl wait --for=jsonpath={.status.phase}=Bound --timeout=120s pvc/photos
# then: kubectl delete pvc photos
# then: kubectl wait --for=jsonpath={.status.phase}=Released --timeout=120s pv/kept-photos
# then: echo '{"apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": {"name": "photos"}, "spec": {"storageClassName": "kept-photos", "volumeName": "kept-photos", "accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}}}' | kubectl create -f -
# undo: kubectl delete pvc photos --ignore-not-found
# repaired: kubectl get pvc photos | grep Bound
apiVersion: v1
kind: PersistentVolume
metadata: {name: kept-photos}
spec:
  capacity: {storage: 1Gi}
  accessModes: [ReadWriteOnce]
  persistentVolumeReclaimPolicy: Retain
  storageClassName: kept-photos
  hostPath: {path: /tmp/kept-photos}
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: photos}
spec:
  storageClassName: kept-photos
  volumeName: kept-photos
  accessModes: [ReadWriteOnce]
  resources: {requests: {storage: 1Gi}}
