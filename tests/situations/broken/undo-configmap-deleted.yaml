# object: deployment/web
# cause: The ConfigMap was deleted.
# expect: settings.*deleted
# wait: 40
# then: kubectl rollout status --timeout=180s deployments,statefulsets && sleep 2
# then: kubectl delete configmap settings
# then: kubectl delete pod -l app=web
# repaired: sh situations/works
apiVersion: v1
kind: ConfigMap
metadata: {name: settings}
data: {MODE: "it's fine"}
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
          command: [sh, -c, '[ "${MODE#* }" = fine ] && exec sleep 9999']
          envFrom: [{configMapRef: {name: settings}}]
