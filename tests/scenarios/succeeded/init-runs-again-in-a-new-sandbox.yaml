# When the pause process ends, a pod under OnFailure gets a new sandbox and runs its init container again.
- create:
    kind: Pod
    spec:
      restartPolicy: OnFailure
      shareProcessNamespace: true
      # The default profile allows no signal to the pause process.
      securityContext: {appArmorProfile: {type: Unconfined}}
      volumes: [{name: v, emptyDir: {}}]
      initContainers:
      - run: echo init >>/v/order; sleep 5
        volumeMounts: [{name: v, mountPath: /v}]
      containers:
      - run: |
          echo app >>/v/order
          if [ -e /v/go ]; then cat /v/order; exit 0; fi
          until [ -e /v/go ]; do sleep 1; done
          sleep 5; kill 1; sleep 3600
        volumeMounts: [{name: v, mountPath: /v}]
- {wait: pod/p, until: Ready, seconds: 120}
- {exec: pod/p, run: 'until grep -q app /v/order; do sleep 1; done; sleep 2; touch /v/go'}
- {wait: pod/p, until: Succeeded, seconds: 240}
- logs: pod/p
- {show: pod/p, fields: "status.initContainerStatuses[].[ready, state.terminated.reason]"}
- {events: pod/p, reasons: [SandboxChanged]}
--- # Recorded
kubernetes: v1.37.2
digest: f624aef21a41
outcomes:
  1 create Pod: '201'
  2 wait pod/p: reached
  3 exec pod/p:
    exitCode: 0
    output: []
  4 wait pod/p: reached
  5 logs pod/p:
  - init
  - app
  - init
  - app
  6 show pod/p:
  - - true
    - Completed
  7 events pod/p:
  - 'Normal SandboxChanged: Pod sandbox changed, it will be killed and re-created.'
