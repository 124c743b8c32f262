# about: A LoadBalancer with the traffic policy Local has pods on two of three nodes, with a UDP port beside it and an idle autoscaler at its minimum.
# then: kubectl rollout status --timeout=180s deployment/gateway
# then: kubectl wait --timeout=180s --for='jsonpath={.status.loadBalancer.ingress}' service/gateway
# then: kubectl wait --timeout=180s --for=condition=ScalingActive hpa/gateway
# then: kubectl exec deployment/gateway -c app -- sh -c 'for i in $(seq 30); do timeout 3 wget -q -O /dev/null http://gateway && exit; sleep 1; done; exit 1'
apiVersion: apps/v1
kind: Deployment
metadata: {name: gateway}
spec:
  replicas: 2
  strategy: {rollingUpdate: {maxSurge: 0, maxUnavailable: 1}}
  selector: {matchLabels: {app: gateway}}
  template:
    metadata: {labels: {app: gateway}}
    spec:
      terminationGracePeriodSeconds: 1
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - {topologyKey: kubernetes.io/hostname, labelSelector: {matchLabels: {app: gateway}}}
      topologySpreadConstraints:
        - {maxSkew: 1, topologyKey: topology.kubernetes.io/zone, whenUnsatisfiable: ScheduleAnyway, labelSelector: {matchLabels: {app: gateway}}}
      containers:
        - name: app
          image: balsa/busybox:1
          command: [httpd, -f, -p, "8080", -h, /www]
          ports: [{name: http, containerPort: 8080}]
          resources: {requests: {cpu: 50m, memory: 16Mi}}
          readinessProbe: {httpGet: {path: /, port: http}, periodSeconds: 5, timeoutSeconds: 5}
        - name: stats
          image: balsa/busybox:1
          command: [udpsvd, 0.0.0.0, "8125", cat]
          ports: [{name: stats, containerPort: 8125, protocol: UDP}]
          resources: {requests: {cpu: 10m, memory: 8Mi}}
---
apiVersion: v1
kind: Service
metadata: {name: gateway}
spec:
  type: LoadBalancer
  externalTrafficPolicy: Local
  selector: {app: gateway}
  ports: [{name: http, port: 80, targetPort: http}]
---
apiVersion: v1
kind: Service
metadata: {name: stats}
spec:
  selector: {app: gateway}
  ports: [{port: 8125, protocol: UDP, targetPort: stats}]
---
apiVersion: autoscaling/v2
kind: HorizontalPodAutoscaler
metadata: {name: gateway}
spec:
  scaleTargetRef: {apiVersion: apps/v1, kind: Deployment, name: gateway}
  minReplicas: 2
  maxReplicas: 3
  metrics:
    - type: Resource
      resource: {name: cpu, target: {type: Utilization, averageUtilization: 80}}
