# object: deployment/cart
# expect: changed password in secret login
# cause: the password in secret login was changed, then the pods were restarted
# then: kubectl rollout status deployment/cart --timeout=300s
# then: kubectl patch secret login -p '{"stringData":{"password":"other"}}'
# then: kubectl rollout restart deployment/cart
# wait: 30
# command: none
apiVersion: v1
kind: Secret
metadata: {name: login}
stringData: {password: right}
---
apiVersion: v1
kind: ConfigMap
metadata: {name: program}
data: {main: '[ "$PASSWORD" = right ] || { echo "FATAL: authentication failed"; exit 1; }

    exec sleep 9999

    '}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: cart}
spec:
  replicas: 1
  selector:
    matchLabels: {app: cart}
  template:
    metadata:
      labels: {app: cart}
    spec:
      terminationGracePeriodSeconds: 1
      containers:
      - name: app
        image: balsa/busybox:1
        env:
        - name: PASSWORD
          valueFrom:
            secretKeyRef: {name: login, key: password}
        command: [sh, /program/main]
        volumeMounts:
        - {name: program, mountPath: /program}
      volumes:
      - name: program
        configMap: {name: program}
