# object: hpa/thumbs
# cause: Memory use is above the target, but the autoscaler has reached its maxReplicas of 2.
# expect: maxReplicas|TooManyReplicas|max(imum)? (number of )?replica|(its|the) (maximum|max|upper limit)\b|maximum of 2
# source: https://github.com/kubernetes/kubernetes/issues/59888
# wait: 30
# then: kubectl rollout status --timeout=180s deployment/thumbs
# then: kubectl wait --timeout=180s --for='jsonpath={.status.conditions[?(@.type=="ScalingLimited")].reason}=TooManyReplicas' hpa/thumbs
# then: kubectl wait --timeout=180s --for='jsonpath={.status.readyReplicas}=2' deployment/thumbs
# severity: note
apiVersion: apps/v1
kind: Deployment
metadata: {name: thumbs}
spec:
  selector: {matchLabels: {app: thumbs}}
  template:
    metadata: {labels: {app: thumbs}}
    spec:
      terminationGracePeriodSeconds: 1
      containers:
        - name: app
          image: balsa/busybox:1
          command: [sh, -c, 'dd if=/dev/zero of=/dev/shm/cache bs=1M count=24 && exec sleep 86400']
          resources: {requests: {memory: 16Mi}}
---
apiVersion: autoscaling/v2
kind: HorizontalPodAutoscaler
metadata: {name: thumbs}
spec:
  scaleTargetRef: {apiVersion: apps/v1, kind: Deployment, name: thumbs}
  minReplicas: 1
  maxReplicas: 2
  metrics:
    - type: Resource
      resource: {name: memory, target: {type: Utilization, averageUtilization: 60}}
