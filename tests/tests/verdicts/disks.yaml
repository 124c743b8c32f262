# Until its first restart, the pod appends to a file that it syncs and to one that it does not. It notes each round, and each error,
# on a volume that does not lose power.
apiVersion: v1
kind: ConfigMap
metadata: {name: scripts}
data:
  server.sh: |
    echo >>/own/starts
    while [ "$(wc -l </own/starts)" = 1 ] && [ ! -e /own/idle ]; do
      echo >>/data/unsynced && echo | dd conv=fsync status=none >>/data/synced && echo >>/own/acknowledged
      sleep 0.05
    done 2>/own/errors.$(wc -l </own/starts)
    exec sleep 9999
  # usage: set.sh fsync|notrunc     A set in a file, with or without a sync.
  set.sh: |
    touch /data/$1
    while read -r line; do
      case $line in
      *'"read"'*) echo "{\"type\":\"ok\",\"value\":[$(tr '\n' , </data/$1 | sed 's/,$//')]}" ;;
      *) echo "$line" | tr -dc '0-9\n' | dd conv=$1 status=none >>/data/$1 && echo '{"type":"ok"}' ;;
      esac
    done
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: db}
spec:
  selector: {matchLabels: {app: db}}
  volumeClaimTemplates:
  - metadata: {name: data}
    spec: {storageClassName: chaos, accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}
  template:
    metadata: {labels: {app: db}}
    spec:
      terminationGracePeriodSeconds: 0
      securityContext: {runAsUser: 999, fsGroup: 999}
      volumes: [{name: scripts, configMap: {name: scripts}}, {name: own, emptyDir: {}}]
      containers:
      - name: db
        image: balsa/busybox:1
        command: [sh, /scripts/server.sh]
        volumeMounts:
        - {name: scripts, mountPath: /scripts}
        - {name: own, mountPath: /own}
        - {name: data, mountPath: /data}
        - {name: data, mountPath: /part, subPath: part}
