apiVersion: v1
kind: Service
metadata: {name: mongodb}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {app: mongodb}
  ports: [{port: 27017}]
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: mongodb}
spec:
  replicas: 3
  serviceName: mongodb
  podManagementPolicy: Parallel
  selector: {matchLabels: {app: mongodb}}
  template:
    metadata: {labels: {app: mongodb}}
    spec:
      containers:
        - name: mongodb
          image: chaos-mongodb:1
          command:
            - mongod
            - --replSet=shop
            - --dbpath=/data
            - --bind_ip_all
            # The rest only saves memory and time.
            - --quiet
            - --oplogSize=100
            - --wiredTigerCacheSizeGB=0.25
            - --setParameter=diagnosticDataCollectionEnabled=false
            - --setParameter=shutdownTimeoutMillisForSignaledShutdown=0
          readinessProbe: {tcpSocket: {port: 27017}, periodSeconds: 5}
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
      image: chaos-mongodb:1
      command: [python3, /examples/mongodb/client.py, setup]
      env: [{name: NAMESPACE, valueFrom: {fieldRef: {fieldPath: metadata.namespace}}}]
  containers:
    - name: client
      image: chaos-mongodb:1
      command: [sleep, "9999999"]
      env: [{name: NAMESPACE, valueFrom: {fieldRef: {fieldPath: metadata.namespace}}}]
