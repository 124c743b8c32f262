# object: pod/non-root
# cause: runAsNonRoot is set, and the image runs as root.
# expect: runAsNonRoot.*root
# repaired: sh situations/works
apiVersion: v1
kind: Pod
metadata: {name: non-root}
spec:
  terminationGracePeriodSeconds: 1
  securityContext: {runAsNonRoot: true}
  containers:
    - name: app
      image: balsa/busybox:1
      command: [sleep, "3600"]
