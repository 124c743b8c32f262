# A container starts only after the postStart hook of the one before it has ended.
- create:
    kind: Pod
    spec:
      volumes: [{name: v, emptyDir: {}}]
      containers:
      - name: proxy
        lifecycle: {postStart: {exec: {command: [sh, -c, 'sleep 8; touch /v/up']}}}
        volumeMounts: [{name: v, mountPath: /v}]
      - name: app
        run: if [ -e /v/up ]; then echo after the hook; else echo before the hook; fi >/v/seen; exec sleep 3600
        volumeMounts: [{name: v, mountPath: /v}]
- {wait: pod/p, until: Ready, seconds: 120}
- {exec: pod/p, container: app, run: 'until [ -s /v/seen ]; do sleep 1; done; cat /v/seen'}
--- # Recorded
kubernetes: v1.37.2
digest: 877123f4278b
outcomes:
  1 create Pod: '201'
  2 wait pod/p: reached
  3 exec pod/p:
    exitCode: 0
    output:
    - after the hook
