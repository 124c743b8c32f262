# object: node/node3
# cause: The drain cannot evict the only pod of sessions: the PodDisruptionBudget keep-sessions has minAvailable 1 and allows no disruption.
# expect: keep-sessions.*(evict|disruption|minAvailable|drain)|(evict|disruption|minAvailable|drain).*keep-sessions
# source: https://github.com/KBVE/kbve/issues/13102
# wait: 5
# alone: yes
# then: kubectl rollout status --timeout=120s deployment/sessions
# then: kubectl wait --for=jsonpath={.status.currentHealthy}=1 --timeout=120s pdb/keep-sessions
# then: ! kubectl drain node3 --pod-selector app=sessions --timeout=12s
# undo: kubectl uncordon node3
apiVersion: apps/v1
kind: Deployment
metadata: {name: sessions}
spec:
  selector: {matchLabels: {app: sessions}}
  template:
    metadata: {labels: {app: sessions}}
    spec:
      terminationGracePeriodSeconds: 1
      affinity:
        nodeAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - {weight: 100, preference: {matchExpressions: [{key: kubernetes.io/hostname, operator: In, values: [node3]}]}}
      containers:
        - name: app
          image: balsa/busybox:1
          command: [sleep, "3600"]
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {name: keep-sessions}
spec:
  minAvailable: 1
  selector: {matchLabels: {app: sessions}}
