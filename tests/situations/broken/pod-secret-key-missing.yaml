# object: pod/needs-key
# cause: The Secret exists, but its key is spelled PASSWORD.
# expect: key password.*[Ss]ecret.*db-login
# repaired: sh situations/works
apiVersion: v1
kind: Secret
metadata: {name: db-login}
stringData: {PASSWORD: example}
---
apiVersion: v1
kind: Pod
metadata: {name: needs-key}
spec:
  terminationGracePeriodSeconds: 1
  containers:
    - name: app
      image: balsa/busybox:1
      command: [sleep, "3600"]
      env: [{name: PASSWORD, valueFrom: {secretKeyRef: {name: db-login, key: password}}}]
