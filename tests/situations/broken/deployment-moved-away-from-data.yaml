# object: deployment/notes
# cause: The volume of the claim notes is on node1, but the nodeSelector now asks for node2.
# expect: (volume|claim|\bPVC?\b).*node1.*node2|(volume|claim|\bPVC?\b).*node2.*node1|node1.*(volume|claim|\bPVC?\b).*node2|node1.*node2.*(volume|claim|\bPVC?\b)|node2.*(volume|claim|\bPVC?\b).*node1|node2.*node1.*(volume|claim|\bPVC?\b)|(volume|PersistentVolume.s) node affinity.*selector|selector.*(volume|PersistentVolume.s) node affinity
# source: https://github.com/kubernetes/kubernetes/issues/81020
# wait: 20
# then: kubectl rollout status --timeout=120s deployment/notes
# then: kubectl patch deployment notes -p '{"spec": {"template": {"spec": {"nodeSelector": {"kubernetes.io/hostname": "node2"}}}}}'
# repaired: sh situations/works
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: notes}
spec:
  accessModes: [ReadWriteOnce]
  resources: {requests: {storage: 1Gi}}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: notes}
spec:
  strategy: {type: Recreate}
  selector: {matchLabels: {app: notes}}
  template:
    metadata: {labels: {app: notes}}
    spec:
      terminationGracePeriodSeconds: 1
      nodeSelector: {kubernetes.io/hostname: node1}
      containers:
        - name: app
          image: balsa/busybox:1
          command: [sleep, "3600"]
          volumeMounts: [{name: data, mountPath: /data}]
      volumes: [{name: data, persistentVolumeClaim: {claimName: notes}}]
