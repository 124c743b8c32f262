# object: job/backup
# cause: The backup takes 5 minutes, and activeDeadlineSeconds ends the Job after 20 seconds.
# expect: deadline.*\b20 ?(s\b|sec)|\b20 ?(s\b|sec).*deadline|activeDeadlineSeconds\D{0,8}20\b
# source: https://github.com/kubernetes/kubernetes/issues/90550
# wait: 35
# repaired: sh situations/works
apiVersion: batch/v1
kind: Job
metadata: {name: backup}
spec:
  activeDeadlineSeconds: 20
  template:
    spec:
      terminationGracePeriodSeconds: 1
      restartPolicy: Never
      containers:
        - name: app
          image: balsa/busybox:1
          command: [sh, -c, "echo copying 40 tables; sleep 300"]
