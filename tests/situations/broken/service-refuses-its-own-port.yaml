# object: service/vectors
# from: pod/client
# cause: The Service is headless, so nothing maps its port 80 to the targetPort 8000: the client connects to port 80 of the pod, where nothing listens.
# expect: (headless|clusterIP:? (is )?None).*(\b80(00)?\b|targetPort|(map|translat|forward|rewrit)\w* .*ports?|ports? .*(map|translat|forward|rewrit))|(\b80(00)?\b|targetPort|(map|translat|forward|rewrit)\w* .*ports?|ports? .*(map|translat|forward|rewrit)).*(headless|clusterIP:? (is )?None)
# source: https://github.com/kubernetes/kubernetes/issues/131270
# wait: 25
# then: kubectl rollout status --timeout=180s statefulset/vectors
# then: kubectl wait --timeout=180s --for=condition=Ready pod/client
apiVersion: v1
kind: Service
metadata: {name: vectors}
spec:
  clusterIP: None
  selector: {app: vectors}
  ports: [{name: http, port: 80, targetPort: http}]
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: vectors}
spec:
  serviceName: vectors
  selector: {matchLabels: {app: vectors}}
  template:
    metadata: {labels: {app: vectors}}
    spec:
      terminationGracePeriodSeconds: 1
      containers:
        - name: app
          image: balsa/busybox:1
          command: [httpd, -f, -p, "8000", -h, /www]
          ports: [{name: http, containerPort: 8000}]
---
apiVersion: v1
kind: Pod
metadata: {name: client, labels: {app: client}}
spec:
  terminationGracePeriodSeconds: 1
  containers:
    - name: app
      image: balsa/busybox:1
      command: [sh, -c, "while true; do timeout 3 wget -q -O /dev/null http://vectors:80; sleep 15; done"]
