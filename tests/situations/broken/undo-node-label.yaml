# object: deployment/web
# cause: The label that the nodeSelector asks for was removed from the node.
# expect: disk
# wait: 40
# then: kubectl label node node1 example.com/disk=fast
# then: kubectl rollout status --timeout=180s deployments,statefulsets && sleep 2
# then: kubectl label node node1 example.com/disk-
# then: kubectl delete pod -l app=web
# repaired: sh situations/works && kubectl get nodes -l example.com/disk=fast | grep node1
# undo: kubectl label node node1 example.com/disk-
apiVersion: apps/v1
kind: Deployment
metadata: {name: web}
spec:
  selector: {matchLabels: {app: web}}
  template:
    metadata: {labels: {app: web}}
    spec:
      terminationGracePeriodSeconds: 1
      nodeSelector: {example.com/disk: fast}
      containers:
        - name: app
          image: balsa/busybox:1
          command: [httpd, -f, -p, "8080"]
