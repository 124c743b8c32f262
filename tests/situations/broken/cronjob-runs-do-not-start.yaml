# object: cronjob/invoices
# cause: The Secret mail-login, which the pods read with envFrom, was deleted, so the container of the next run cannot be created.
# expect: mail-login.*(not found|not exist|n't exist|missing|no such|deleted)|(not found|not exist|n't exist|missing|no such|deleted).*mail-login|no Secret "?mail-login
# source: https://github.com/kubernetes/kubernetes/issues/80466
# wait: 80
# then: kubectl delete secret mail-login
# command: none
apiVersion: v1
kind: Secret
metadata: {name: mail-login}
stringData: {MAIL_USER: example}
---
apiVersion: batch/v1
kind: CronJob
metadata: {name: invoices}
spec:
  schedule: "* * * * *"
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      template:
        spec:
          terminationGracePeriodSeconds: 1
          restartPolicy: Never
          containers:
            - name: app
              image: balsa/busybox:1
              command: [echo, sent]
              envFrom: [{secretRef: {name: mail-login}}]
