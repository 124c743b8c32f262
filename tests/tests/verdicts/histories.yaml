# Tiny databases in files on one shared volume. The first argument of a client names its behaviour, and its file.
apiVersion: v1
kind: ConfigMap
metadata: {name: clients}
data:
  set: |
    touch /data/$1
    [ $1 = single ] && exec 9>/own/lock && { flock -n 9 || { echo it runs already; exit 1; }; }
    while read -r line; do
      case $1,$(cat /own/crashed 2>/dev/null),$line in
        dead,yes,*) echo '{"type": "fail", "error": "connection refused"}' ;;
        behind,yes,*read*) echo '{"type": "ok", "value": []}' ;;
        lagging,*read*) echo "{\"type\": \"ok\", \"value\": [$(paste -sd, /own/lagging)]}" ;;
        *,*,*read*) echo "{\"type\": \"ok\", \"value\": [$(paste -sd, /data/$1)]}" ;;
        full*,yes,*) echo '{"type": "fail", "error": "the <disk> is full"}' ;;
        cut,*[05]}) printf '{"type": "o'; kill -9 $$ ;;
        *) echo "$line" | tr -dc '0-9\n' >>/data/$1; echo '{"type": "ok"}' ;;
      esac
    done
  register: |
    file=/data/$1
    [ $1 = volatile ] && file=/tmp/volatile
    while read -r line; do
      set -- $1 $(echo "$line" | tr -c 0-9 ' ')
      until mkdir $file.lock 2>/dev/null; do sleep 0.05; done
      value=$(cat $file 2>/dev/null || echo null)
      answer='"ok"'
      case $line in
        *read*) answer="\"ok\", \"value\": $value" ;;
        *write*) echo $2 >$file ;;
        *) if [ $value = $2 ] || [ $1 = blind ]; then echo $3 >$file; else answer='"fail"'; fi ;;
      esac
      rmdir $file.lock
      echo "{\"type\": $answer}"
    done
  # Logs its own operations on a set. The replica `a` is sound, unless it is full.
  logger: |
    touch /data/$1-$HOSTNAME
    value=$(date +%s)000
    while sleep 0.5; do
      value=$((value + 1))
      state=$1,$(cat /own/crashed 2>/dev/null)
      echo "{\"type\": \"invoke\", \"f\": \"add\", \"value\": $value}"
      if [ $state = full,yes ]; then echo '{"type": "fail", "error": "no room"}'; else echo $value >>/data/$1-$HOSTNAME; echo '{"type": "ok"}'; fi
      for node in b a; do
        echo "{\"type\": \"invoke\", \"f\": \"read\", \"node\": \"$node\"}"
        echo "{\"type\": \"ok\", \"value\": [$([ $state,$node = behind,yes,b ] || paste -sd, /data/$1-$HOSTNAME)]}"
      done
    done
  server: |
    [ -e /own/started ] && { sed -i '/^[1-5]$/d' /data/forgetful; echo yes >/own/crashed; }
    touch /own/started /own/lagging /data/lagging
    while cp /data/lagging /own/next; do sleep 3; mv /own/next /own/lagging; done
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: data}
spec: {storageClassName: shared, accessModes: [ReadWriteMany], resources: {requests: {storage: 1Mi}}}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: db}
spec:
  replicas: 2
  podManagementPolicy: Parallel
  selector: {matchLabels: {app: db}}
  template:
    metadata: {labels: {app: db}}
    spec:
      terminationGracePeriodSeconds: 0
      volumes:
        - {name: clients, configMap: {name: clients}}
        - {name: data, persistentVolumeClaim: {claimName: data}}
        - {name: own, emptyDir: {}}
      containers:
        - name: db
          image: balsa/busybox:1
          command: [sh, /clients/server]
          volumeMounts: &mounts [{name: clients, mountPath: /clients}, {name: data, mountPath: /data}, {name: own, mountPath: /own}]
