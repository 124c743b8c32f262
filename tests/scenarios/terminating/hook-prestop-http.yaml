# An HTTP preStop hook is sent before the signal, and an error status does not make it fail.
- create:
    kind: Pod
    metadata: {finalizers: [example.com/hold]}
    spec:
      terminationGracePeriodSeconds: 120
      containers:
      - run: |
          mkdir -p /w/cgi-bin
          cat >/w/cgi-bin/stop <<'END'
          #!/bin/sh
          echo "$REQUEST_METHOD $QUERY_STRING ${HTTP_USER_AGENT%/*}" >>/dev/termination-log
          printf 'Status: 500 Broken\r\n\r\n'
          END
          chmod +x /w/cgi-bin/stop
          httpd -p 8080 -h /w
          trap 'echo signal >>/dev/termination-log; exit 0' TERM; touch /up; sleep 3600 & wait
        ports: [{name: web, containerPort: 8080}]
        lifecycle: {preStop: {httpGet: {port: web, path: '/cgi-bin/stop?drain=1'}}}
- {wait: pod/p, until: Ready}
- {exec: pod/p, run: 'until [ -e /up ]; do sleep 1; done'}
- delete: pod/p
- {wait: pod/p, until: 'metadata.deletionGracePeriodSeconds == `0`', seconds: 120}
- show: pod/p
- {events: pod/p, reasons: [FailedPreStopHook]}
- {patch: pod/p, with: {metadata: {finalizers: null}}}
- {wait: pod/p, until: Gone}
--- # Recorded
kubernetes: v1.37.2
digest: 00e4374e904f
outcomes:
  1 create Pod: '201'
  2 wait pod/p: reached
  3 exec pod/p:
    exitCode: 0
    output: []
  4 delete pod/p: '200'
  5 wait pod/p: reached
  6 show pod/p:
    conditions:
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
        state: 'terminated Completed 0: GET drain=1 kube-lifecycle

          signal

          '
    phase: Succeeded
    qosClass: BestEffort
  7 events pod/p: []
  8 patch pod/p: '200'
  9 wait pod/p: reached
