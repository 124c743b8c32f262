# A running pod whose phase another writer sets to Failed is stopped with its hook and is not restarted.
- create:
    kind: Pod
    spec:
      terminationGracePeriodSeconds: 60
      containers:
      - run: trap 'echo signal >>/dev/termination-log; exit 0' TERM; touch /up; sleep 3600 & wait
        lifecycle: {preStop: {exec: {command: [sh, -c, "echo hook >>/dev/termination-log"]}}}
- {wait: pod/p, until: Ready}
- {exec: pod/p, run: 'until [ -e /up ]; do sleep 1; done'}
# The annotation makes the kubelet look at the pod at once, before it writes its own phase back.
- {patch: pod/p, subresource: status, with: {metadata: {annotations: {example.com/ended: "yes"}}, status: {phase: Failed}}}
- {wait: pod/p, until: "status.containerStatuses[0].state.terminated", seconds: 180}
- {show: pod/p, fields: "[status.phase, status.containerStatuses[0].[restartCount, state.terminated.exitCode, state.terminated.message]]"}
--- # Recorded
kubernetes: v1.37.2
digest: e55b63cd3fde
outcomes:
  1 create Pod: '201'
  2 wait pod/p: reached
  3 exec pod/p:
    exitCode: 0
    output: []
  4 patch pod/p: '200'
  5 wait pod/p: reached
  6 show pod/p:
  - Failed
  - - 0
    - 0
    - 'hook

      signal

      '
