# object: pod/consumer
# cause: The preStop hook waits for a file that never appears, and the grace period is 3600 seconds.
# expect: pre-?Stop.*(grace|3600|\b1h|still|running|hang|wait|not (finished|ended|returned))|(grace|3600|\b1h|still|running|hang|wait|not (finished|ended|returned)).*pre-?Stop
# source: https://github.com/kubernetes/kubernetes/issues/127339
# wait: 45
# then: kubectl wait --for=condition=Ready --timeout=120s pod/consumer
# then: kubectl delete pod consumer --wait=false
# undo: kubectl exec consumer -- touch /tmp/drained
# severity: in-progress
apiVersion: v1
kind: Pod
metadata: {name: consumer, labels: {app: consumer}}
spec:
  terminationGracePeriodSeconds: 3600
  containers:
    - name: app
      image: balsa/busybox:1
      command: [sh, -c, "trap 'exit 0' TERM; sleep 7200 & wait"]
      lifecycle: {preStop: {exec: {command: [sh, -c, "until [ -e /tmp/drained ]; do sleep 2; done"]}}}
