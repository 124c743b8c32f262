# A primary and two replicas, each with a Sentinel beside it.
apiVersion: v1
kind: Service
metadata: {name: redis}
spec:
  clusterIP: None
  selector: {app: redis}
  ports: [{port: 6379}]
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: redis}
spec:
  replicas: 3
  serviceName: redis
  selector: {matchLabels: {app: redis}}
  template:
    metadata: {labels: {app: redis}}
    spec:
      initContainers:
        - name: configure
          image: chaos-examples:1
          env: [{name: POD_IP, valueFrom: {fieldRef: {fieldPath: status.podIP}}}]
          command:
            - sh
            - -c
            - |
              # The first pod finds no Sentinel to ask, and becomes the primary.
              until primary=$(timeout 2 redis-cli -h redis -p 26379 sentinel get-master-addr-by-name shop | head -n 1); [ -n "$primary" ]; do
                [ "$(hostname)" != redis-0 ] || { primary=$POD_IP; break; }
                sleep 1
              done
              printf 'protected-mode no\ndir /data\n' >/data/redis.conf
              [ "$primary" = "$POD_IP" ] || echo "replicaof $primary 6379" >>/data/redis.conf
              cat >/data/sentinel.conf <<END
              sentinel monitor shop $primary 6379 2
              sentinel down-after-milliseconds shop 2000
              sentinel failover-timeout shop 3000
              END
          volumeMounts: &data [{name: data, mountPath: /data}]
      containers:
        - name: redis
          image: chaos-examples:1
          command: [redis-server, /data/redis.conf, --repl-diskless-sync-delay, "0"]
          readinessProbe: {tcpSocket: {port: 6379}, periodSeconds: 1}
          volumeMounts: *data
        - name: sentinel
          image: chaos-examples:1
          command: [redis-server, /data/sentinel.conf, --sentinel]
          readinessProbe: {tcpSocket: {port: 26379}, periodSeconds: 1}
          volumeMounts: *data
      volumes: [{name: data, emptyDir: {}}]
