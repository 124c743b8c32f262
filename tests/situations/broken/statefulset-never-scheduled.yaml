# object: statefulset/index
# cause: The pods must spread over topology.kubernetes.io/zone with DoNotSchedule, and no node has that label.
# expect: (topology\.kubernetes\.io/zone|zone label).*(no node|none of|missing|lack|without|(not|n't) have|have no|has no)|(no node|none of|missing|lack|without|(not|n't) have|have no|has no).*(topology\.kubernetes\.io/zone|zone label)|(topology ?)?spread.*missing (the )?required label
# source: https://github.com/cozystack/cozystack/issues/3358
# wait: 15
# repaired: sh situations/works
apiVersion: v1
kind: Service
metadata: {name: index}
spec:
  clusterIP: None
  selector: {app: index}
  ports: [{port: 8080}]
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: index}
spec:
  replicas: 2
  serviceName: index
  selector: {matchLabels: {app: index}}
  template:
    metadata: {labels: {app: index}}
    spec:
      terminationGracePeriodSeconds: 1
      topologySpreadConstraints:
        - {maxSkew: 1, topologyKey: kubernetes.io/hostname, whenUnsatisfiable: DoNotSchedule, labelSelector: {matchLabels: {app: index}}}
        - {maxSkew: 1, topologyKey: topology.kubernetes.io/zone, whenUnsatisfiable: DoNotSchedule, labelSelector: {matchLabels: {app: index}}}
      containers:
        - name: app
          image: balsa/busybox:1
          command: [httpd, -f, -p, "8080", -h, /www]
          ports: [{name: http, containerPort: 8080}]
          readinessProbe: {httpGet: {path: /, port: http}, periodSeconds: 5, timeoutSeconds: 5}
