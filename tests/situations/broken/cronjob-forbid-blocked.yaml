# object: cronjob/report
# cause: The first run hangs, and concurrencyPolicy Forbid skips all later ones.
# expect: (Forbid|skip).*(still|active|running)|(still|active|running).*(Forbid|skip)
# wait: 190
apiVersion: batch/v1
kind: CronJob
metadata: {name: report}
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
              command: [sleep, "3600"]
