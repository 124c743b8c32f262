# For faults.rs.
apiVersion: v1
kind: List
items:
  - apiVersion: apps/v1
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
          volumes: [{name: data, emptyDir: {}}]
          containers:
            - name: db
              image: "balsa/busybox:1"
              command: [sh, -c, "test -e /data/broken && exec sleep 1; httpd -p 9090 -h /www; exec httpd -f -p 8080 -h /www"]
              volumeMounts: [{name: data, mountPath: /data}]
  - apiVersion: v1
    kind: Service
    metadata: {name: db}
    spec: {selector: {app: db}, ports: [{name: a, port: 8080}, {name: b, port: 9090}]}
  - apiVersion: v1
    kind: Pod
    metadata: {name: client}
    spec:
      terminationGracePeriodSeconds: 0
      containers: [{name: a, image: "balsa/busybox:1", command: [sleep, "3600"]}]
