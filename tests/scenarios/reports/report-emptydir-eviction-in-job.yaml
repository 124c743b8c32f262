# A Job's pod that is evicted for overfilling an emptyDir, and exits with 0 on SIGTERM, reportedly counts as a success.
# Report: https://github.com/kubernetes/kubernetes/issues/120182
- create:
    kind: Job
    spec:
      backoffLimit: 0
      template:
        spec:
          terminationGracePeriodSeconds: 30
          volumes: [{name: data, emptyDir: {sizeLimit: 1Mi}}]
          containers:
          - run: "trap 'exit 0' TERM; sleep 15; dd if=/dev/urandom of=/data/big bs=1024 count=3072; sleep 3600 & wait"
            volumeMounts: [{name: data, mountPath: /data}]
- {wait: job/x, until: "status.conditions[?type == 'Complete' || type == 'Failed']", seconds: 360}
- {show: pods, fields: "[].status.{phase: phase, reason: reason, message: message}"}
- {events: pods, reasons: [Evicted]}
- {show: job/x, fields: "status.{succeeded: succeeded, failed: failed, conditions: conditions[].[type, reason]}"}
--- # Recorded
kubernetes: v1.37.2
digest: f1ada4a4c2f3
outcomes:
  1 create Job: '201'
  2 wait job/x: reached
  3 show pods:
  - message: 'Usage of EmptyDir volume "data" exceeds the limit "1Mi". '
    phase: Failed
    reason: Evicted
  4 events pods:
  - 'Warning Evicted: Usage of EmptyDir volume "data" exceeds the limit "1Mi". '
  5 show job/x:
    conditions:
    - - FailureTarget
      - BackoffLimitExceeded
    - - Failed
      - BackoffLimitExceeded
    failed: 1
    succeeded: null
