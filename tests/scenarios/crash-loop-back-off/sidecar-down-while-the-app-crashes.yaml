# A pod does not go back to Pending when its sidecar has not started again and its app container backs off.
- create:
    kind: Pod
    spec:
      volumes: [{name: v, emptyDir: {}}]
      initContainers:
      - name: sidecar
        restartPolicy: Always
        run: |
          if [ -e /v/crash ]; then touch /v/again; exec sleep 3600; fi
          httpd -p 8080 -h /v
          until [ -e /v/crash ]; do sleep 1; done
          exit 1
        startupProbe: {tcpSocket: {port: 8080}, periodSeconds: 2, timeoutSeconds: 20, failureThreshold: 1000}
        volumeMounts: [{name: v, mountPath: /v}]
      containers:
      - run: touch /v/crash; until [ -e /v/again ]; do sleep 1; done; exit 2
        volumeMounts: [{name: v, mountPath: /v}]
- wait: pod/p
  until: "status.phase == 'Running' && status.containerStatuses[0].state.waiting.reason == 'CrashLoopBackOff'"
  seconds: 240
- show: pod/p
  fields: "[status.phase, status.initContainerStatuses[0].[started, restartCount], status.conditions[?type == 'Initialized'].status]"
--- # Recorded
kubernetes: v1.37.2
digest: b30e2859d6eb
outcomes:
  1 create Pod: '201'
  2 wait pod/p: reached
  3 show pod/p:
  - Running
  - - false
    - 1
  - - 'True'
