# A pod that has failed for its activeDeadlineSeconds reports its container as terminated, not as still running.
# Report: https://github.com/kubernetes/kubernetes/issues/98718
- create: {kind: Pod, spec: {containers: [{run: exec sleep 3600}]}}
- {wait: pod/p, until: Ready, seconds: 120}
# The deadline is set only now, so that it cannot pass before the container has started.
- {patch: pod/p, with: {spec: {activeDeadlineSeconds: 1}}}
- {wait: pod/p, until: Failed, seconds: 180}
- sleep: 10
- show: pod/p
- {show: pod/p, fields: status.message}
- {events: pod/p, reasons: [DeadlineExceeded, Killing]}
--- # Recorded
kubernetes: v1.37.2
digest: 73766a54acf3
outcomes:
  1 create Pod: '201'
  2 wait pod/p: reached
  3 patch pod/p: '200'
  4 wait pod/p: reached
  6 show pod/p:
    conditions:
    - ContainersReady=False PodFailed
    - Initialized=True
    - 'PodReadyToStartContainers=False PodSandboxNotReady: pod sandbox is not ready'
    - PodScheduled=True
    - Ready=False PodFailed
    containers:
      c:
        ready: false
        restartCount: 0
        started: false
        state: terminated Error 137
    message: Pod was active on the node longer than the specified deadline
    phase: Failed
    qosClass: BestEffort
    reason: DeadlineExceeded
  7 show pod/p: Pod was active on the node longer than the specified deadline
  8 events pod/p:
  - 'Normal DeadlineExceeded: Pod was active on the node longer than the specified deadline'
  - 'Normal Killing: Stopping container c'
