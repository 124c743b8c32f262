# object: job/checker
# expect: SQLException: cannot connect to main-db
# cause: it cannot connect to main-db:3333; the message is followed by a stack trace
# wait: 30
apiVersion: v1
kind: ConfigMap
metadata: {name: program}
data: {main: 'echo "starting checker"

    echo "java.sql.SQLException: cannot connect to main-db:3333: Connection refused"

    for f in Socket.connect Driver.open Pool.fill Pool.get Repo.load Checker.run Checker.main; do printf "\tat shop.$f(${f%.*}.java:42)\n"; done

    exit 1

    '}
---
apiVersion: batch/v1
kind: Job
metadata: {name: checker}
spec:
  template:
    spec:
      terminationGracePeriodSeconds: 1
      containers:
      - name: app
        image: balsa/busybox:1
        command: [sh, /program/main]
        volumeMounts:
        - {name: program, mountPath: /program}
      restartPolicy: Never
      volumes:
      - name: program
        configMap: {name: program}
  backoffLimit: 1
