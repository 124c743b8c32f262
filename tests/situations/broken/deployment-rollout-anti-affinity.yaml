# object: deployment/spread
# cause: One replica per node on three nodes: the surge pod of a rollout fits nowhere, and no old pod may go.
# expect: (rollout|new pod|updated).*anti-affinity
# then: kubectl rollout status deployment/spread
# then: kubectl set env deployment/spread VERSION=2
# repaired: sh situations/works
apiVersion: apps/v1
kind: Deployment
metadata: {name: spread}
spec:
  replicas: 3
  selector: {matchLabels: {app: spread}}
  template:
    metadata: {labels: {app: spread}}
    spec:
      terminationGracePeriodSeconds: 1
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - {labelSelector: {matchLabels: {app: spread}}, topologyKey: kubernetes.io/hostname}
      containers:
        - name: app
          image: balsa/busybox:1
          command: [sleep, "3600"]
