# A Job's container that liveness stops runs again, although it answers the signal with exit code 0.
- create:
    kind: Job
    spec:
      template:
        spec:
          restartPolicy: OnFailure
          terminationGracePeriodSeconds: 60
          volumes: [{name: v, emptyDir: {}}]
          containers:
          - run: |
              if [ -e /v/tried ]; then echo work done; exit 0; fi
              trap 'exit 0' TERM
              touch /v/tried /hung
              echo hangs
              sleep 3600 & wait
            livenessProbe: {exec: {command: [test, '!', -e, /hung]}, periodSeconds: 2, timeoutSeconds: 60, failureThreshold: 1}
            volumeMounts: [{name: v, mountPath: /v}]
- {wait: job/x, until: Complete, seconds: 180}
- {show: pods, fields: '[].[status.phase, status.containerStatuses[0].restartCount]'}
- logs: pods
--- # Recorded
kubernetes: v1.37.2
digest: 4f89508017ac
outcomes:
  1 create Job: '201'
  2 wait job/x: reached
  3 show pods:
  - - Succeeded
    - 1
  4 logs pods:
  - work done
