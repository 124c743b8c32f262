# object: deployment/web
# cause: The quota was lowered to no pods.
# expect: resourcequota team
# wait: 40
# then: kubectl rollout status --timeout=180s deployments,statefulsets && sleep 2
# then: kubectl patch resourcequota team -p '{"spec":{"hard":{"pods":"0"}}}' && sleep 3
# then: kubectl delete pod -l app=web
# repaired: sh situations/works
apiVersion: v1
kind: ResourceQuota
metadata: {name: team}
spec: {hard: {pods: "5"}}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: web}
spec:
  selector: {matchLabels: {app: web}}
  template:
    metadata: {labels: {app: web}}
    spec:
      terminationGracePeriodSeconds: 1
      containers:
        - name: app
          image: balsa/busybox:1
          command: [httpd, -f, -p, "8080"]
