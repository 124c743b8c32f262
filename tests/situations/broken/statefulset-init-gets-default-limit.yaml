# object: statefulset/db
# cause: The init container prepare is OOMKilled at the memory limit of 16Mi, which it gets from the LimitRange defaults because it sets none.
# expect: prepare.*(OOM|out of memory|memory limit).*16 ?Mi|prepare.*16 ?Mi.*(OOM|out of memory|memory limit)|(OOM|out of memory|memory limit).*prepare.*16 ?Mi|(OOM|out of memory|memory limit).*16 ?Mi.*prepare|16 ?Mi.*prepare.*(OOM|out of memory|memory limit)|16 ?Mi.*(OOM|out of memory|memory limit).*prepare
# source: https://github.com/mariadb-operator/mariadb-operator/issues/1399
# wait: 30
# repaired: sh situations/works
apiVersion: v1
kind: LimitRange
metadata: {name: defaults}
spec:
  limits: [{type: Container, default: {memory: 16Mi}}]
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: db}
spec:
  selector: {matchLabels: {app: db}}
  template:
    metadata: {labels: {app: db}}
    spec:
      terminationGracePeriodSeconds: 1
      initContainers:
        - name: prepare
          image: balsa/busybox:1
          command: [dd, if=/dev/zero, of=/dev/null, bs=64M, count=1]
      containers:
        - name: app
          image: balsa/busybox:1
          command: [sleep, "3600"]
          resources: {limits: {memory: 128Mi}}
