# A second delete with a shorter grace period is recorded in the pod, but reportedly does not get its container killed sooner.
# Report: https://github.com/kubernetes/kubernetes/issues/83916
- create:
    kind: Pod
    metadata: {finalizers: [example.com/keep]}
    spec:
      terminationGracePeriodSeconds: 600
      volumes: [{name: w, emptyDir: {}}]
      containers:
      - run: "trap 'touch /w/term' TERM; touch /w/up; while true; do sleep 3600 & wait; done"
        volumeMounts: [{name: w, mountPath: /w}]
- {wait: pod/p, until: Ready, seconds: 120}
- {exec: pod/p, run: "until [ -e /w/up ]; do sleep 1; done"}
- {delete: pod/p, with: {gracePeriodSeconds: 150}}
- {exec: pod/p, run: "until [ -e /w/term ]; do sleep 1; done"}
- {show: pod/p, fields: metadata.deletionGracePeriodSeconds}
- {delete: pod/p, with: {gracePeriodSeconds: 40}}
- {show: pod/p, fields: metadata.deletionGracePeriodSeconds}
# Past the second grace period, and well before the end of the first.
- sleep: 65
- {show: pod/p, fields: "{phase: status.phase, state: keys(status.containerStatuses[0].state)}"}
- {wait: pod/p, until: Failed, seconds: 180}
- {show: pod/p, fields: "status.containerStatuses[0].state.terminated.exitCode"}
- {patch: pod/p, type: merge, with: {metadata: {finalizers: null}}}
--- # Recorded
kubernetes: v1.37.2
digest: 15e84423295f
outcomes:
  1 create Pod: '201'
  2 wait pod/p: reached
  3 exec pod/p:
    exitCode: 0
    output: []
  4 delete pod/p: '200'
  5 exec pod/p:
    exitCode: 0
    output: []
  6 show pod/p: 150
  7 delete pod/p: '200'
  8 show pod/p: 40
  10 show pod/p:
    phase: Running
    state:
    - running
  11 wait pod/p: reached
  12 show pod/p: 137
  13 patch pod/p: '200'
---
known: Termination
outcomes:
  10 show pod/p: {phase: Failed, state: [terminated]}
