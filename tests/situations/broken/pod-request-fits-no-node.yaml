# object: pod/encoder
# cause: The pod requests 500 CPUs, where 500m was meant, and no node has more than 2.
# expect: cpu.*\b500(\b| ?cpu)|\b500(\b| ?cpu).*cpu
# source: https://github.com/kubernetes/website/blob/main/content/en/docs/tasks/debug/debug-application/debug-pods.md
# wait: 10
# repaired: sh situations/works
apiVersion: v1
kind: Pod
metadata: {name: encoder, labels: {app: encoder}}
spec:
  terminationGracePeriodSeconds: 1
  containers:
    - name: app
      image: balsa/busybox:1
      command: [sleep, "3600"]
      resources: {requests: {cpu: 500, memory: 16Mi}}
