# A sidecar that is stopped at the end of a Job's pod shows a failing exit code, while the pod and the Job succeed.
# Report: https://github.com/buildkite/agent-stack-k8s/pull/862
- create:
    kind: Job
    spec:
      backoffLimit: 0
      template:
        spec:
          terminationGracePeriodSeconds: 30
          volumes: [{name: w, emptyDir: {}}]
          initContainers:
          - restartPolicy: Always
            run: "trap 'exit 143' TERM; touch /w/up; sleep 3600 & wait"
            volumeMounts: [{name: w, mountPath: /w}]
          containers:
          - run: "until [ -e /w/up ]; do sleep 1; done"
            volumeMounts: [{name: w, mountPath: /w}]
- {wait: job/x, until: Complete, seconds: 180}
- show: pods
- {show: job/x, fields: "status.{succeeded: succeeded, failed: failed}"}
--- # Recorded
kubernetes: v1.37.2
digest: 340684b908fa
outcomes:
  1 create Job: '201'
  2 wait job/x: reached
  3 show pods:
  - conditions:
    - ContainersReady=False PodCompleted
    - Initialized=True PodCompleted
    - 'PodReadyToStartContainers=False PodSandboxNotReady: pod sandbox is not ready'
    - PodScheduled=True
    - Ready=False PodCompleted
    containers:
      c:
        ready: false
        restartCount: 0
        started: false
        state: terminated Completed 0
      i:
        ready: false
        restartCount: 0
        started: false
        state: terminated Error 143
    phase: Succeeded
    qosClass: BestEffort
  4 show job/x:
    failed: null
    succeeded: 1
