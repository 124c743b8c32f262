# object: pod/orders
# cause: The startup probe of the sidecar proxy asks port 15021, but it listens on 15020. The main container waits for it.
# expect: proxy.*startup ?probe.*15021|proxy.*15021.*startup ?probe|startup ?probe.*proxy.*15021|startup ?probe.*15021.*proxy|15021.*proxy.*startup ?probe|15021.*startup ?probe.*proxy
# source: https://github.com/SREGym/SREGym/pull/881
# wait: 30
# severity: in-progress
apiVersion: v1
kind: Pod
metadata: {name: orders, labels: {app: orders}}
spec:
  terminationGracePeriodSeconds: 1
  initContainers:
    - name: proxy
      image: balsa/busybox:1
      command: [httpd, -f, -p, "15020", -h, /www]
      restartPolicy: Always
      startupProbe: {httpGet: {path: /, port: 15021}, periodSeconds: 5, failureThreshold: 120}
  containers:
    - name: app
      image: balsa/busybox:1
      command: [sleep, "3600"]
