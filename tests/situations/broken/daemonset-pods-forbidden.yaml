# object: daemonset/node-stats
# cause: The namespace enforces the Pod Security level baseline, which forbids the hostNetwork of the template.
# expect: (Pod ?-?Security|baseline).*(hostNetwork|host namespaces)|(hostNetwork|host namespaces).*(Pod ?-?Security|baseline)
# source: https://github.com/redhat-best-practices-for-k8s/certsuite/issues/547
# wait: 10
# command: none
apiVersion: v1
kind: Namespace
metadata: {name: daemonset-pods-forbidden, labels: {pod-security.kubernetes.io/enforce: baseline}}
---
apiVersion: apps/v1
kind: DaemonSet
metadata: {name: node-stats}
spec:
  selector: {matchLabels: {app: node-stats}}
  template:
    metadata: {labels: {app: node-stats}}
    spec:
      terminationGracePeriodSeconds: 1
      hostNetwork: true
      containers:
        - name: app
          image: balsa/busybox:1
          command: [sleep, "3600"]
