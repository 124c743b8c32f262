apiVersion: v1
kind: Service
metadata: {name: peers}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {app: nats}
  ports: [{port: 6222}]
---
apiVersion: v1
kind: Service
metadata: {name: nats}
spec:
  selector: {app: nats}
  ports: [{port: 4222}]
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: nats}
spec:
  replicas: 3
  serviceName: peers
  podManagementPolicy: Parallel
  selector: {matchLabels: {app: nats}}
  template:
    metadata: {labels: {app: nats}}
    spec:
      containers:
        - name: nats
          image: chaos-nats:1
          env:
            - {name: POD, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
            - {name: NAMESPACE, valueFrom: {fieldRef: {fieldPath: metadata.namespace}}}
            - {name: PEERS, value: "peers.$(NAMESPACE).svc.cluster.local:6222"}
            - name: CONFIG
              value: |
                server_name: $(POD)
                jetstream: {store_dir: "/data"}
                cluster: {
                  name: shop
                  port: 6222
                  routes: ["nats://nats-0.$(PEERS)", "nats://nats-1.$(PEERS)", "nats://nats-2.$(PEERS)"]
                }
          command: [sh, -c, 'echo "$CONFIG" >/tmp/nats.conf; exec nats-server --config /tmp/nats.conf']
          readinessProbe: {tcpSocket: {port: 4222}, periodSeconds: 2}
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
      image: chaos-nats:1
      command: [python3, /examples/nats/client.py, setup]
  containers:
    - name: client
      image: chaos-nats:1
      command: [sleep, "9999999"]
