# object: pod/signer
# cause: The container runs as user 1000 and gets permission denied for /keys/signing.key: the Secret is mounted with mode 0400 for root, and there is no fsGroup.
# expect: signing\.key.*permission denied|permission denied.*signing\.key|\b0?400\b.*(\b1000\b|fsGroup)|(\b1000\b|fsGroup).*\b0?400\b
# source: https://github.com/kubernetes/kubernetes/issues/2630
# wait: 25
# repaired: sh situations/works
apiVersion: v1
kind: Secret
metadata: {name: keys}
stringData: {signing.key: example}
---
apiVersion: v1
kind: Pod
metadata: {name: signer, labels: {app: signer}}
spec:
  terminationGracePeriodSeconds: 1
  securityContext: {runAsUser: 1000, runAsGroup: 1000}
  containers:
    - name: app
      image: balsa/busybox:1
      command: [sh, -c, "cat /keys/signing.key >/dev/null && exec sleep 3600"]
      volumeMounts: [{name: keys, mountPath: /keys}]
  volumes: [{name: keys, secret: {secretName: keys, defaultMode: 0400}}]
