# object: namespace/namespace-terminating
# cause: An object in it has a finalizer whose controller is gone.
# expect: example\.com/backup
# then: kubectl delete namespace $NAMESPACE --wait=false
# undo: kubectl patch configmap settings --type=merge -p '{"metadata":{"finalizers":null}}'
# command: none
apiVersion: v1
kind: ConfigMap
metadata: {name: settings, finalizers: [example.com/backup]}
