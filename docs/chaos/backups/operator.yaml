apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: backups.example.com}
spec:
  group: example.com
  names: {kind: Backup, plural: backups}
  scope: Namespaced
  versions:
    - name: v1
      served: true
      storage: true
      subresources: {status: {}}
      schema: {openAPIV3Schema: {type: object, x-kubernetes-preserve-unknown-fields: true}}
---
apiVersion: v1
kind: ServiceAccount
metadata: {name: backups}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {name: backups}
rules:
  - {apiGroups: [example.com], resources: [backups, backups/status], verbs: [list, patch]}
  - {apiGroups: [batch], resources: [jobs], verbs: [create]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: backups}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: backups}
subjects: [{kind: ServiceAccount, name: backups}]
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: backups}
spec:
  strategy: {type: Recreate}
  selector: {matchLabels: {app: backups}}
  template:
    metadata: {labels: {app: backups}}
    spec:
      serviceAccountName: backups
      terminationGracePeriodSeconds: 0
      containers:
        - name: operator
          image: chaos-examples:1
          command: [python3, /examples/backups/backups.py]
