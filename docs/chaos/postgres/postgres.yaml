apiVersion: v1
kind: Service
metadata: {name: postgres}
spec:
  selector: {app: postgres}
  ports: [{port: 5432}]
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: postgres}
spec:
  selector: {matchLabels: {app: postgres}}
  template:
    metadata: {labels: {app: postgres}}
    spec:
      securityContext: {runAsUser: 65534, fsGroup: 65534}
      containers:
        - name: postgres
          image: chaos-postgres:1
          env: [{name: PGDATA, value: /data/postgres}]
          command:
            - sh
            - -ec
            - |
              if [ ! -d $PGDATA ]; then
                initdb --username=postgres --no-sync
                echo 'host all all all trust' >>$PGDATA/pg_hba.conf
                sync -f /data
              fi
              chmod 700 $PGDATA
              exec postgres -h '*' -k '' -c fsync=on
          readinessProbe: {tcpSocket: {port: 5432}, periodSeconds: 2}
          volumeMounts: [{name: data, mountPath: /data}]
  volumeClaimTemplates:
    - metadata: {name: data}
      spec: {storageClassName: chaos, accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}
---
apiVersion: v1
kind: Pod
metadata: {name: client}
spec:
  terminationGracePeriodSeconds: 1
  initContainers:
    - name: setup
      image: chaos-postgres:1
      command: [python3, /examples/postgres/client.py, postgres, setup]
  containers:
    - name: client
      image: chaos-postgres:1
      command: [sleep, "9999999"]
