# object: hpa/checkout
# cause: The autoscaler targets the Deployment checkout, which does not exist: it is called checkout-v2.
# expect: deployment\S* ?\S*checkout.*(not found|not exist|n't exist|missing|no such|deleted)|(not found|not exist|n't exist|missing|no such|deleted).*deployment\S* ?\S*checkout|no Deployment "?checkout
# source: https://github.com/derailed/popeye/blob/master/docs/codes.md
# wait: 30
# repaired: sh situations/works
apiVersion: apps/v1
kind: Deployment
metadata: {name: checkout-v2}
spec:
  selector: {matchLabels: {app: checkout-v2}}
  template:
    metadata: {labels: {app: checkout-v2}}
    spec:
      terminationGracePeriodSeconds: 1
      containers:
        - name: app
          image: balsa/busybox:1
          command: [sleep, "3600"]
          resources: {requests: {cpu: 10m}}
---
apiVersion: autoscaling/v2
kind: HorizontalPodAutoscaler
metadata: {name: checkout}
spec:
  scaleTargetRef: {apiVersion: apps/v1, kind: Deployment, name: checkout}
  maxReplicas: 3
  metrics:
    - {type: Resource, resource: {name: cpu, target: {type: Utilization, averageUtilization: 60}}}
