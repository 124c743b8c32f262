# object: pvc/results
# cause: The completed pod analysis still uses the claim, so the finalizer kubernetes.io/pvc-protection stays.
# expect: \banalysis\b.*(\bus(e|es|ed|ing)\b|mount|refer|pvc-protection|hold)|(\bus(e|es|ed|ing)\b|mount|refer|pvc-protection|hold).*\banalysis\b
# source: https://github.com/JaeAeich/poiesis/issues/45
# wait: 15
# then: kubectl wait --for=jsonpath={.status.phase}=Succeeded --timeout=120s pod/analysis
# then: kubectl delete pvc results --wait=false
# command: none
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: results}
spec:
  accessModes: [ReadWriteOnce]
  resources: {requests: {storage: 1Gi}}
---
apiVersion: v1
kind: Pod
metadata: {name: analysis, labels: {app: analysis}}
spec:
  terminationGracePeriodSeconds: 1
  restartPolicy: Never
  containers:
    - name: app
      image: balsa/busybox:1
      command: [touch, /results/done]
      volumeMounts: [{name: data, mountPath: /results}]
  volumes: [{name: data, persistentVolumeClaim: {claimName: results}}]
