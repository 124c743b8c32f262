apiVersion: v1
kind: ConfigMap
metadata: {name: counter}
data: {next: "1"}
---
apiVersion: v1
kind: ServiceAccount
metadata: {name: tickets}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {name: configmaps}
rules: [{apiGroups: [""], resources: [configmaps], verbs: [get, list, watch, create, patch, delete]}]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: configmaps}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: configmaps}
subjects: [{kind: ServiceAccount, name: tickets}, {kind: ServiceAccount, name: default}]
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: tickets}
spec:
  strategy: {type: Recreate}
  selector: {matchLabels: {app: tickets}}
  template:
    metadata: {labels: {app: tickets}}
    spec:
      serviceAccountName: tickets
      terminationGracePeriodSeconds: 0
      containers:
        - name: operator
          image: chaos-examples:1
          command: [python3, /examples/operator/tickets.py]
          env: [{name: BUG, value: none}]
---
apiVersion: v1
kind: Pod
metadata: {name: customer}
spec:
  terminationGracePeriodSeconds: 0
  containers: [{name: customer, image: "chaos-examples:1", command: [sleep, infinity]}]
