# object: deployment/web
# cause: The only node that suits the pod was tainted and cordoned.
# expect: cordoned|taint
# wait: 40
# then: kubectl rollout status --timeout=180s deployments,statefulsets && sleep 2
# then: kubectl taint node node2 repair=yes:NoSchedule && kubectl cordon node2
# then: kubectl delete pod -l app=web
# repaired: sh situations/works
# undo: kubectl uncordon node2; kubectl taint node node2 repair-
# alone: yes
apiVersion: apps/v1
kind: Deployment
metadata: {name: web}
spec:
  selector: {matchLabels: {app: web}}
  template:
    metadata: {labels: {app: web}}
    spec:
      terminationGracePeriodSeconds: 1
      nodeSelector: {kubernetes.io/hostname: node2}
      containers:
        - name: app
          image: balsa/busybox:1
          command: [httpd, -f, -p, "8080"]
