# object: pod/runner
# cause: The command /scripts/start.sh comes from a ConfigMap volume with the default mode 0644, so it is not executable.
# expect: start\.sh.*(permission denied|not executable|execute (bit|permission)|defaultMode|0644)|(permission denied|not executable|execute (bit|permission)|defaultMode|0644).*start\.sh
# source: https://github.com/kubernetes/kubernetes/issues/71356
# wait: 20
# repaired: sh situations/works
apiVersion: v1
kind: ConfigMap
metadata: {name: scripts}
data:
  start.sh: |
    #!/bin/sh
    exec sleep 3600
---
apiVersion: v1
kind: Pod
metadata: {name: runner, labels: {app: runner}}
spec:
  terminationGracePeriodSeconds: 1
  containers:
    - name: app
      image: balsa/busybox:1
      command: [/scripts/start.sh]
      volumeMounts: [{name: scripts, mountPath: /scripts}]
  volumes: [{name: scripts, configMap: {name: scripts}}]
