# Under Always a container that exits with 0 goes into CrashLoopBackOff too, and the pod stays Running.
- create:
    kind: Pod
    spec:
      containers: [{run: echo done}]
- {wait: pod/p, until: CrashLoopBackOff, seconds: 180}
- {show: pod/p, fields: '[status.phase, status.containerStatuses[0].lastState.terminated.[exitCode, reason]]'}
- {events: pod/p, reasons: [BackOff]}
--- # Recorded
kubernetes: v1.37.2
digest: 37d8cffd23f4
outcomes:
  1 create Pod: '201'
  2 wait pod/p: reached
  3 show pod/p:
  - Running
  - - 0
    - Completed
  4 events pod/p:
  - 'Warning BackOff: Back-off restarting failed container c in pod p_restart-always-after-exit-0(UID)'
