# Changing the image of an init container that has finished neither runs it again nor restarts the pod.
# Report: https://github.com/kubernetes/kubernetes/issues/82523
- create:
    kind: Pod
    spec:
      volumes: [{name: w, emptyDir: {}}]
      initContainers: [{run: "echo init >> /w/log", volumeMounts: [{name: w, mountPath: /w}]}]
      containers: [{volumeMounts: [{name: w, mountPath: /w}]}]
- {wait: pod/p, until: Ready, seconds: 120}
- {patch: pod/p, with: {spec: {initContainers: [{name: i, image: "127.0.0.1:1/absent:1"}]}}}
- sleep: 20
- show: pod/p
- {exec: pod/p, run: cat /w/log}
- {events: pod/p, reasons: [Killing, Pulling, Failed]}
--- # Recorded
kubernetes: v1.37.2
digest: a636ab2c773e
outcomes:
  1 create Pod: '201'
  2 wait pod/p: reached
  3 patch pod/p: '200'
  5 show pod/p:
    conditions:
    - ContainersReady=True
    - Initialized=True
    - PodReadyToStartContainers=True
    - PodScheduled=True
    - Ready=True
    containers:
      c:
        ready: true
        restartCount: 0
        started: true
        state: running
      i:
        ready: true
        restartCount: 0
        started: false
        state: terminated Completed 0
    phase: Running
    qosClass: BestEffort
  6 exec pod/p:
    exitCode: 0
    output:
    - init
  7 events pod/p: []
