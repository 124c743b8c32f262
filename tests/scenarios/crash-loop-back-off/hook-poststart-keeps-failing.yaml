# A container whose postStart hook keeps failing waits with PostStartHookError, and backs off.
- create:
    kind: Pod
    spec:
      containers:
      - command: [sleep, '3600']
        lifecycle: {postStart: {exec: {command: ['false']}}}
- {wait: pod/p, until: PostStartHookError, seconds: 180}
- {wait: events, until: "length([?reason == 'BackOff']) > `0`", seconds: 180}
- {show: pod/p, fields: '[status.phase, status.containerStatuses[0].lastState.terminated.[exitCode, reason]]'}
- {events: pod/p, reasons: [FailedPostStartHook, Killing, BackOff]}
--- # Recorded
kubernetes: v1.37.2
digest: 383d37d27964
outcomes:
  1 create Pod: '201'
  2 wait pod/p: reached
  3 wait events: reached
  4 show pod/p:
  - Running
  - - 137
    - Error
  5 events pod/p:
  - 'Normal Killing: FailedPostStartHook'
  - 'Warning BackOff: Back-off restarting failed container c in pod p_hook-poststart-keeps-failing(UID)'
  - 'Warning FailedPostStartHook: PostStartHook failed'
