apiVersion: v1
kind: ConfigMap
metadata: {name: scripts}
data:
  server: |
    own=$(hostname)
    echo >>/data/starts-$own
    primary=db-$(($(wc -l </data/starts-$own) % 3))
    touch /data/set
    hostname -i >/data/address-$own
    httpd -p 8080 -h /scripts
    reaches_peer() {
      for peer in db-0 db-1 db-2; do
        [ $peer != $own ] && timeout 1 wget -qO /dev/null http://$(cat /data/address-$peer):8080/server && return
      done
    }
    [ $own = $primary ] || exec sleep 9999
    until reaches_peer; do sleep 1; done
    while sleep 1; do reaches_peer || reaches_peer || { [ -e /data/bug ] && : >/data/set; }; done
  client: |
    while read -r line; do
      case $line in
      *'"read"'*) echo "{\"type\":\"ok\",\"value\":[$(tr '\n' , </data/set | sed 's/,$//')]}" ;;
      *) echo "$line" | tr -dc '0-9\n' >>/data/set; echo '{"type":"ok"}' ;;
      esac
    done
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: data}
spec: {storageClassName: shared, accessModes: [ReadWriteMany], resources: {requests: {storage: 1Mi}}}
---
apiVersion: v1
kind: Service
metadata: {name: db}
spec: {selector: {app: db}, ports: [{port: 8080}]}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: db}
spec:
  replicas: 3
  podManagementPolicy: Parallel
  selector: {matchLabels: {app: db}}
  template:
    metadata: {labels: {app: db}}
    spec:
      terminationGracePeriodSeconds: 1
      volumes: [{name: scripts, configMap: {name: scripts}}, {name: data, persistentVolumeClaim: {claimName: data}}]
      containers:
      - name: db
        image: balsa/busybox:1
        command: [sh, /scripts/server]
        volumeMounts: [{name: scripts, mountPath: /scripts}, {name: data, mountPath: /data}]
