# For pods.rs.
apiVersion: v1
kind: List
items:
  - {apiVersion: v1, kind: ServiceAccount, metadata: {name: operator}}
  - apiVersion: apps/v1
    kind: Deployment
    metadata: {name: server}
    spec:
      selector: {matchLabels: {app: server}}
      template:
        metadata: {labels: {app: server}}
        spec:
          nodeName: node2
          serviceAccountName: operator
          terminationGracePeriodSeconds: 0
          containers:
            - {name: web, image: "balsa/busybox:1", command: [sh, -c, "httpd -f -p 8080 -h /www; echo ended"]}
            - {name: side, image: "balsa/busybox:1", command: [sleep, "3600"]}
  - {apiVersion: v1, kind: Service, metadata: {name: server}, spec: {selector: {app: server}, ports: [{port: 80, targetPort: 8080}]}}
  - apiVersion: v1
    kind: Pod
    metadata: {name: client}
    spec:
      nodeName: node1
      terminationGracePeriodSeconds: 0
      containers: [{name: a, image: "balsa/busybox:1", command: [sleep, "3600"]}]
  - apiVersion: rbac.authorization.k8s.io/v1
    kind: RoleBinding
    metadata: {name: operator}
    roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: edit}
    subjects: [{kind: ServiceAccount, name: operator}]
