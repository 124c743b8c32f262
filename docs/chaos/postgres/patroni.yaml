apiVersion: v1
kind: ServiceAccount
metadata: {name: patroni}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {name: patroni}
rules: [{apiGroups: [""], resources: [configmaps, pods], verbs: [get, list, watch, create, patch, update]}]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: patroni}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: patroni}
subjects: [{kind: ServiceAccount, name: patroni}]
---
apiVersion: v1
kind: Service
metadata: {name: primary}
spec:
  # Patroni sets the label `role`.
  selector: {app: patroni, role: primary}
  ports: [{port: 5432}]
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: patroni}
spec:
  replicas: 3
  podManagementPolicy: Parallel
  selector: {matchLabels: {app: patroni}}
  template:
    metadata: {labels: {app: patroni, cluster-name: shop}}
    spec:
      serviceAccountName: patroni
      securityContext: {runAsUser: 65534, fsGroup: 65534}
      containers:
        - name: patroni
          image: chaos-postgres:1
          # fsGroup makes the folder writable for the group, which PostgreSQL refuses.
          command: [sh, -c, "chmod -f 700 /data/postgres; exec python3 -m patroni"]
          env:
            - {name: IP, valueFrom: {fieldRef: {fieldPath: status.podIP}}}
            - {name: POD, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
            - {name: NAMESPACE, valueFrom: {fieldRef: {fieldPath: metadata.namespace}}}
            - name: PATRONI_CONFIGURATION
              value: |
                scope: shop
                name: $(POD)
                kubernetes: {namespace: $(NAMESPACE), labels: {app: patroni}}
                restapi: {listen: "0.0.0.0:8008", connect_address: "$(IP):8008"}
                watchdog: {mode: "off"}
                bootstrap:
                  dcs: {ttl: 20, loop_wait: 2, retry_timeout: 8, postgresql: {use_pg_rewind: true}}
                postgresql:
                  data_dir: /data/postgres
                  listen: "0.0.0.0:5432"
                  connect_address: "$(IP):5432"
                  pgpass: /tmp/pgpass
                  parameters: {unix_socket_directories: /tmp}
                  basebackup: {checkpoint: fast}
                  pg_hba: [host all all all trust, host replication all all trust]
                  authentication: {superuser: {username: postgres}, replication: {username: replicator}}
          readinessProbe: {httpGet: {path: /readiness, port: 8008}, periodSeconds: 5, timeoutSeconds: 5}
          volumeMounts: [{name: data, mountPath: /data}]
  volumeClaimTemplates:
    - metadata: {name: data}
      spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}
---
apiVersion: v1
kind: Pod
metadata: {name: client}
spec:
  terminationGracePeriodSeconds: 1
  initContainers:
    - name: setup
      image: chaos-postgres:1
      command: [python3, /examples/postgres/client.py, primary, setup]
  containers:
    - name: client
      image: chaos-postgres:1
      command: [sleep, "9999999"]
