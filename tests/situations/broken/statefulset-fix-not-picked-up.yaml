# object: statefulset/queue
# cause: The template is repaired, but queue-1 still has the old revision with the missing image. The StatefulSet waits for it to be ready, so it must be deleted by hand.
# expect: queue-1.*((old|older|earlier|previous|outdated|reverted|stale) (revision|template|spec)|delet|not (be )?replace)|((old|older|earlier|previous|outdated|reverted|stale) (revision|template|spec)|delet|not (be )?replace).*queue-1
# source: https://github.com/kubernetes/kubernetes/issues/67250
# wait: 25
# then: kubectl wait --for=jsonpath={.status.readyReplicas}=2 --timeout=120s statefulset/queue
# then: kubectl set image statefulset/queue app=registry.invalid/queue:2
# then: kubectl wait --for=jsonpath={.status.updatedReplicas}=1 --timeout=120s statefulset/queue
# then: kubectl wait --for='jsonpath={.spec.containers[0].image}=registry.invalid/queue:2' --timeout=120s pod/queue-1
# then: kubectl set image statefulset/queue app=balsa/busybox:1
# repaired: sh situations/works
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: queue}
spec:
  replicas: 2
  selector: {matchLabels: {app: queue}}
  template:
    metadata: {labels: {app: queue}}
    spec:
      terminationGracePeriodSeconds: 1
      containers:
        - name: app
          image: balsa/busybox:1
          command: [sleep, "3600"]
