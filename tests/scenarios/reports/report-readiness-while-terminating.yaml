# The readiness probe goes on while a deleted pod shuts down, so the pod turns unready while its container still runs.
# Report: https://github.com/kubernetes/kubernetes/issues/110309
- create:
    kind: Pod
    spec:
      restartPolicy: Never
      terminationGracePeriodSeconds: 240
      volumes: [{name: w, emptyDir: {}}]
      containers:
      - run: |
          trap 'rm /w/ready; until [ -e /w/end ]; do sleep 2; done; sleep 10; exit 0' TERM
          echo ok > /w/ready
          httpd -f -p 8080 -h /w &
          wait
        readinessProbe: {httpGet: {path: /ready, port: 8080}, periodSeconds: 2, timeoutSeconds: 10, failureThreshold: 1}
        volumeMounts: [{name: w, mountPath: /w}]
- {wait: pod/p, until: Ready, seconds: 120}
- delete: pod/p
- {wait: pod/p, until: "status.conditions[?type == 'Ready' && status == 'False']"}
- show: pod/p
- {exec: pod/p, run: touch /w/end}
- {wait: pod/p, until: Gone, seconds: 120}
--- # Recorded
kubernetes: v1.37.2
digest: 100ef1ae39cb
outcomes:
  1 create Pod: '201'
  2 wait pod/p: reached
  3 delete pod/p: '200'
  4 wait pod/p: reached
  5 show pod/p:
    conditions:
    - 'ContainersReady=False ContainersNotReady: containers with unready status: [c]'
    - Initialized=True
    - PodReadyToStartContainers=True
    - PodScheduled=True
    - 'Ready=False ContainersNotReady: containers with unready status: [c]'
    containers:
      c:
        ready: false
        restartCount: 0
        started: true
        state: running
    phase: Running
    qosClass: BestEffort
  6 exec pod/p:
    exitCode: 0
    output: []
  7 wait pod/p: reached
