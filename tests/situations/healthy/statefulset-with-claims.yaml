# about: A StatefulSet was scaled from three members to two, keeps the third claim, and holds a canary revision on one member by a partition.
# then: kubectl rollout status --timeout=180s statefulset/db
# then: kubectl scale statefulset/db --replicas=2
# then: kubectl wait --timeout=180s --for=delete pod/db-2
# then: kubectl patch statefulset/db -p '{"spec":{"updateStrategy":{"rollingUpdate":{"partition":1}},"template":{"metadata":{"annotations":{"example.com/release":"2"}}}}}'
# then: kubectl wait --timeout=180s --for='jsonpath={.status.observedGeneration}=3' statefulset/db
# then: kubectl wait --timeout=180s --for='jsonpath={.status.updatedReplicas}=1' statefulset/db
# then: kubectl rollout status --timeout=180s statefulset/db
# then: kubectl exec db-0 -- sh -c 'for i in $(seq 30); do timeout 3 wget -q -O /dev/null http://db-1.db:8080 && exit; sleep 1; done; exit 1'
apiVersion: v1
kind: Service
metadata: {name: db}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {app: db}
  ports: [{name: http, port: 8080}]
---
apiVersion: v1
kind: Service
metadata: {name: db-primary}
spec:
  selector: {statefulset.kubernetes.io/pod-name: db-0}
  ports: [{port: 80, targetPort: http}]
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: db}
spec:
  replicas: 3
  serviceName: db
  volumeClaimTemplates:
    - metadata: {name: data}
      spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}
  selector: {matchLabels: {app: db}}
  template:
    metadata: {labels: {app: db}}
    spec:
      terminationGracePeriodSeconds: 1
      securityContext: {runAsUser: 1000, fsGroup: 1000}
      containers:
        - name: app
          image: balsa/busybox:1
          command: [httpd, -f, -p, "8080", -h, /www]
          ports: [{name: http, containerPort: 8080}]
          readinessProbe: {httpGet: {path: /, port: http}, periodSeconds: 5, timeoutSeconds: 5}
          volumeMounts: [{name: data, mountPath: /data}]
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {name: db}
spec:
  maxUnavailable: 1
  selector: {matchLabels: {app: db}}
