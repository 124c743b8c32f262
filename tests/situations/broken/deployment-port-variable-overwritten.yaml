# object: deployment/ledger
# cause: The Service ledger puts LEDGER_PORT=tcp://ADDRESS:80 into the environment (enableServiceLinks), and the program exits because it expects a number there.
# expect: LEDGER_PORT.*(tcp://|service ?links?)|(tcp://|service ?links?).*LEDGER_PORT
# source: https://github.com/Donkie/Spoolman/pull/961
# wait: 25
# repaired: sh situations/works
apiVersion: v1
kind: Service
metadata: {name: ledger}
spec:
  selector: {app: ledger}
  ports: [{port: 80, targetPort: 8080}]
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: ledger}
spec:
  selector: {matchLabels: {app: ledger}}
  template:
    metadata: {labels: {app: ledger}}
    spec:
      terminationGracePeriodSeconds: 1
      containers:
        - name: app
          image: balsa/busybox:1
          command:
            - sh
            - -c
            - |
              port=${LEDGER_PORT:-8080}
              case $port in *[!0-9]*) echo "LEDGER_PORT is not a number: $port" >&2; exit 2;; esac
              exec httpd -f -p "$port" -h /www
          ports: [{name: http, containerPort: 8080}]
