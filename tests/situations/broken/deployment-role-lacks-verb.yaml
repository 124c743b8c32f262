# object: deployment/agent
# expect: role agent.*\blist\b|\blist\b.*role agent
# cause: the Role allows get on pods, not list; the pod is ready and logs the refusals
# wait: 30
# repaired: kubectl auth can-i list pods --as system:serviceaccount:$NAMESPACE:agent
apiVersion: v1
kind: ServiceAccount
metadata: {name: agent}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {name: agent}
rules:
- apiGroups: ['']
  resources: [pods]
  verbs: [get]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: agent}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: agent}
subjects:
- {kind: ServiceAccount, name: agent}
---
apiVersion: v1
kind: ConfigMap
metadata: {name: program}
data: {main: 'n=$(cat /var/run/secrets/kubernetes.io/serviceaccount/namespace)

    while true; do echo "Error from server (Forbidden): pods is forbidden: User \"system:serviceaccount:$n:agent\" cannot list resource \"pods\" in API group \"\" in the namespace
    \"$n\""; sleep 10; done

    '}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: agent}
spec:
  replicas: 1
  selector:
    matchLabels: {app: agent}
  template:
    metadata:
      labels: {app: agent}
    spec:
      terminationGracePeriodSeconds: 1
      containers:
      - name: app
        image: balsa/busybox:1
        command: [sh, /program/main]
        volumeMounts:
        - {name: program, mountPath: /program}
      serviceAccountName: agent
      volumes:
      - name: program
        configMap: {name: program}
