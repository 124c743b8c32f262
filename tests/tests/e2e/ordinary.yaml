# For envtest.rs.
apiVersion: apps/v1
kind: DaemonSet
metadata: {name: shop}
spec:
  selector: {matchLabels: {app: shop}}
  template:
    metadata: {labels: {app: shop}}
    spec:
      initContainers: [{name: migrate, image: shop, command: [./migrate]}]
      containers:
        - {name: web, image: shop, readinessProbe: {httpGet: {port: 80}}, lifecycle: {postStart: {exec: {command: [./warm]}}}}
        - {name: api, image: shop, readinessProbe: {grpc: {port: 9000}}, startupProbe: {tcpSocket: {port: 9000}}}
        - {name: db, image: postgres, readinessProbe: {exec: {command: [pg_isready]}}}
---
apiVersion: batch/v1
kind: Job
metadata: {name: report}
spec: {template: {spec: {restartPolicy: Never, containers: [{name: report, image: shop}]}}}
