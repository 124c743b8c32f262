# object: deployment/notifier
# cause: The ConfigMap notifier-templates does not exist in the namespace of the pod. It was created in another one.
# expect: notifier-templates.*(not found|not exist|n't exist|missing|(another|other|different|wrong) namespace)|(not found|not exist|n't exist|missing|(another|other|different|wrong) namespace).*notifier-templates|no ConfigMap "?notifier-templates
# source: https://github.com/prometheus-msteams/prometheus-msteams/issues/25
# wait: 15
# then: kubectl create namespace $NAMESPACE-other
# then: kubectl create configmap notifier-templates -n $NAMESPACE-other --from-literal=greeting=hello
# undo: kubectl delete namespace $NAMESPACE-other --wait=false
# command: none
apiVersion: apps/v1
kind: Deployment
metadata: {name: notifier}
spec:
  selector: {matchLabels: {app: notifier}}
  template:
    metadata: {labels: {app: notifier}}
    spec:
      terminationGracePeriodSeconds: 1
      containers:
        - name: app
          image: balsa/busybox:1
          command: [sleep, "3600"]
          volumeMounts: [{name: templates, mountPath: /templates}]
      volumes: [{name: templates, configMap: {name: notifier-templates}}]
