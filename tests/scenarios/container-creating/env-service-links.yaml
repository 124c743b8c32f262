# Services with a cluster IP give variables, which the pod's own override; without links only those of the API server stay.
- create:
    kind: Service
    metadata: {name: my-db}
    spec: {ports: [{name: sql-main, port: 5432}, {name: stats, port: 8125, protocol: UDP}]}
- create: {kind: Service, metadata: {name: my-headless}, spec: {clusterIP: None, ports: [{port: 80}]}}
- sleep: 2
- create:
    kind: Pod
    spec:
      restartPolicy: Never
      containers:
      - run: env | grep ^MY_ | sort
        env: [{name: MY_DB_PORT, value: own}, {name: MY_COPY, value: $(MY_DB_SERVICE_PORT)}]
- create:
    kind: Pod
    metadata: {name: unlinked}
    spec:
      restartPolicy: Never
      enableServiceLinks: false
      containers: [{run: "env | grep -e ^MY_ -e ^KUBERNETES_SERVICE | cut -d= -f1 | sort"}]
- {wait: pods, until: Succeeded}
- logs: pod/p
- logs: pod/unlinked
--- # Recorded
kubernetes: v1.37.2
digest: 8dafa365a09e
outcomes:
  1 create Service: '201'
  2 create Service: '201'
  4 create Pod: '201'
  5 create Pod: '201'
  6 wait pods: reached
  7 logs pod/p:
  - MY_COPY=5432
  - MY_DB_PORT=own
  - MY_DB_PORT_5432_TCP=tcp://ADDRESS:5432
  - MY_DB_PORT_5432_TCP_ADDR=ADDRESS
  - MY_DB_PORT_5432_TCP_PORT=5432
  - MY_DB_PORT_5432_TCP_PROTO=tcp
  - MY_DB_PORT_8125_UDP=udp://ADDRESS:8125
  - MY_DB_PORT_8125_UDP_ADDR=ADDRESS
  - MY_DB_PORT_8125_UDP_PORT=8125
  - MY_DB_PORT_8125_UDP_PROTO=udp
  - MY_DB_SERVICE_HOST=ADDRESS
  - MY_DB_SERVICE_PORT=5432
  - MY_DB_SERVICE_PORT_SQL_MAIN=5432
  - MY_DB_SERVICE_PORT_STATS=8125
  8 logs pod/unlinked:
  - KUBERNETES_SERVICE_HOST
  - KUBERNETES_SERVICE_PORT
  - KUBERNETES_SERVICE_PORT_HTTPS
