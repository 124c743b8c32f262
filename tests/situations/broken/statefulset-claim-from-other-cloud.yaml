# object: statefulset/pg
# cause: The claim data-pg-0 asks for the StorageClass gp2, which does not exist.
# expect: \bgp2\b.*(not found|not exist|n't exist|missing|no such|deleted)|(not found|not exist|n't exist|missing|no such|deleted).*\bgp2\b|no Storage ?Class "?gp2
# source: https://github.com/k8sgpt-ai/k8sgpt/blob/main/pkg/analyzer/statefulset.go
# wait: 15
# repaired: sh situations/works
# undo: kubectl delete storageclass gp2 --ignore-not-found
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: pg}
spec:
  selector: {matchLabels: {app: pg}}
  template:
    metadata: {labels: {app: pg}}
    spec:
      terminationGracePeriodSeconds: 1
      containers:
        - name: app
          image: balsa/busybox:1
          command: [sleep, "3600"]
          volumeMounts: [{name: data, mountPath: /data}]
  volumeClaimTemplates:
    - metadata: {name: data}
      spec:
        storageClassName: gp2
        accessModes: [ReadWriteOnce]
        resources: {requests: {storage: 1Gi}}
