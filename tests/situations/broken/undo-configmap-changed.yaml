# object: deployment/web
# cause: A value in the ConfigMap was changed to one that the program rejects.
# expect: MODE in configmap settings
# wait: 40
# then: kubectl rollout status --timeout=180s deployments,statefulsets && sleep 2
# then: kubectl patch configmap settings -p '{"data":{"MODE":"other"}}'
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
