# object: deployment/mailer
# cause: The two old pods use all of the ResourceQuota team (requests.memory 64Mi), so the extra pod of the rolling update cannot be created.
# expect: quota.*\bteam\b.*memory|quota.*memory.*\bteam\b|\bteam\b.*quota.*memory|\bteam\b.*memory.*quota|memory.*quota.*\bteam\b|memory.*\bteam\b.*quota
# source: https://github.com/kubernetes/kubernetes/issues/89209
# wait: 15
# then: kubectl rollout status --timeout=120s deployment/mailer
# then: kubectl set env deployment/mailer VERSION=2
# repaired: sh situations/works
apiVersion: v1
kind: ResourceQuota
metadata: {name: team}
spec:
  hard: {requests.memory: 64Mi}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: mailer}
spec:
  replicas: 2
  selector: {matchLabels: {app: mailer}}
  template:
    metadata: {labels: {app: mailer}}
    spec:
      terminationGracePeriodSeconds: 1
      containers:
        - name: app
          image: balsa/busybox:1
          command: [sleep, "3600"]
          resources: {requests: {memory: 32Mi}}
