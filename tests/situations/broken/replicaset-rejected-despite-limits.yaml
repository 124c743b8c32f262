# object: replicaset/indexer
# cause: The ResourceQuota compute requires limits.memory of every container, and the init container fetch-schema sets none.
# expect: quota.*fetch-schema.*(limits\.memory|memory limit)|quota.*(limits\.memory|memory limit).*fetch-schema|fetch-schema.*quota.*(limits\.memory|memory limit)|fetch-schema.*(limits\.memory|memory limit).*quota|(limits\.memory|memory limit).*quota.*fetch-schema|(limits\.memory|memory limit).*fetch-schema.*quota
# source: https://github.com/pegasystems/pega-helm-charts/issues/583
# wait: 15
# then: kubectl wait --for=jsonpath={.status.hard} --timeout=120s resourcequota/compute
# then: kubectl scale replicaset/indexer --replicas=1
# repaired: sh situations/works
apiVersion: v1
kind: ResourceQuota
metadata: {name: compute}
spec:
  hard: {limits.memory: 1Gi}
---
apiVersion: apps/v1
kind: ReplicaSet
metadata: {name: indexer}
spec:
  replicas: 0
  selector: {matchLabels: {app: indexer}}
  template:
    metadata: {labels: {app: indexer}}
    spec:
      terminationGracePeriodSeconds: 1
      initContainers:
        - name: fetch-schema
          image: balsa/busybox:1
          command: [echo, fetched]
      containers:
        - name: app
          image: balsa/busybox:1
          command: [sleep, "3600"]
          resources: {limits: {memory: 32Mi}}
