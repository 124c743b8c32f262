# object: job/seed
# cause: The value of the key user in the Secret db-login ends with a newline, from echo without -n, so the login is rejected.
# expect: new ?line|line (break|feed)|trailing (white ?space|\\n)
# source: https://github.com/deis/workflow/issues/354
# wait: 5
# then: kubectl rollout status --timeout=180s deployment/db
# then: kubectl exec deployment/db -- sh -c 'for i in $(seq 30); do timeout 3 wget -q -O /dev/null http://db/ && exit; sleep 1; done; exit 1'
# then: kubectl patch job/seed -p '{"spec":{"suspend":false}}'
# then: kubectl wait --timeout=180s --for=condition=Failed job/seed
# repaired: kubectl wait --timeout=5s --for=condition=Complete job/seed
apiVersion: v1
kind: Secret
metadata: {name: db-login}
data: {user: c2hvcAo=, password: ZXhhbXBsZQ==}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: db}
spec:
  selector: {matchLabels: {app: db}}
  template:
    metadata: {labels: {app: db}}
    spec:
      terminationGracePeriodSeconds: 1
      containers:
        - name: app
          image: balsa/busybox:1
          command:
            - sh
            - -c
            - |
              mkdir -p /tmp/site/data
              echo up >/tmp/site/index.html
              echo rows >/tmp/site/data/index.html
              echo /data:shop:example >/tmp/httpd.conf
              exec httpd -f -p 8080 -h /tmp/site -c /tmp/httpd.conf
          ports: [{name: http, containerPort: 8080}]
          readinessProbe: {httpGet: {path: /, port: http}, periodSeconds: 5, timeoutSeconds: 5}
---
apiVersion: v1
kind: Service
metadata: {name: db}
spec:
  selector: {app: db}
  ports: [{name: http, port: 80, targetPort: http}]
---
apiVersion: batch/v1
kind: Job
metadata: {name: seed}
spec:
  suspend: true
  backoffLimit: 1
  template:
    spec:
      terminationGracePeriodSeconds: 1
      restartPolicy: Never
      containers:
        - name: app
          image: balsa/busybox:1
          command:
            - sh
            - -c
            - |
              login=$(printf %s:%s "$DB_USER" "$DB_PASSWORD" | base64)
              timeout 5 wget -q -O /dev/null --header "Authorization: Basic $login" http://db/data/ && exit
              echo "FATAL: password authentication failed for user \"$DB_USER\"" >&2
              exit 1
          env:
            - {name: DB_USER, valueFrom: {secretKeyRef: {name: db-login, key: user}}}
            - {name: DB_PASSWORD, valueFrom: {secretKeyRef: {name: db-login, key: password}}}
