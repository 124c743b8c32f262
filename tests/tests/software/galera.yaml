# Three members of MariaDB Galera. The test fills in the image and innodb_flush_log_at_trx_commit.
apiVersion: v1
kind: Service
metadata: {name: db}
spec: {clusterIP: None, publishNotReadyAddresses: true, selector: {app: db}, ports: [{port: 3306}]}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: db}
spec:
  replicas: 3
  serviceName: db
  selector: {matchLabels: {app: db}}
  template:
    metadata: {labels: {app: db}}
    spec:
      terminationGracePeriodSeconds: 1
      securityContext: {runAsUser: 65534, fsGroup: 65534}
      containers:
        - name: db
          image: IMAGE
          env:
            - {name: IP, valueFrom: {fieldRef: {fieldPath: status.podIP}}}
            - {name: MARIADB_ROOT_PASSWORD, valueFrom: {secretKeyRef: {name: db, key: password}}}
          command: [bash, -ec]
          args:
            - |
              server=(--no-defaults --basedir=/usr --datadir=/data/db --socket=/tmp/socket --skip-name-resolve --innodb-use-native-aio=0
                --innodb-buffer-pool-size=32M --innodb-log-file-size=8M --innodb-flush-log-at-trx-commit=FLUSH)
              galera=(--wsrep-on --wsrep-provider=/usr/lib/galera/libgalera_smm.so --binlog-format=ROW --wsrep-node-address=$IP
                --wsrep-cluster-address=gcomm://db-0.db,db-1.db,db-2.db '--wsrep-provider-options=gcache.size=16M;pc.wait_prim_timeout=PT300S')
              if [ -d /data/db/mysql ]; then
                position=$(mariadbd "${server[@]}" "${galera[@]}" --wsrep-recover 2>&1 | sed -n 's/.*Recovered position: *//p')
                galera+=("--wsrep-start-position=$position")
              else
                mariadb-install-db "${server[@]}" --auth-root-authentication-method=normal --skip-test-db
                printf '%s;\n' 'flush privileges' "alter user root@127.0.0.1 identified by '$MARIADB_ROOT_PASSWORD'" |
                  mariadbd "${server[@]}" --bootstrap
                [ $HOSTNAME != db-0 ] || galera+=(--wsrep-new-cluster)
              fi
              exec mariadbd "${server[@]}" "${galera[@]}"
          readinessProbe: {tcpSocket: {port: 3306}, periodSeconds: 2}
          volumeMounts: [{name: data, mountPath: /data}]
  volumeClaimTemplates:
    - metadata: {name: data}
      spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}
