# A container that exceeds its memory limit is OOMKilled.
- create:
    kind: Pod
    spec:
      restartPolicy: Never
      containers:
      - run: sleep 3; exec dd if=/dev/zero of=/dev/null bs=256M count=1
        resources: {limits: {memory: 32Mi}}
- {wait: pod/p, until: Failed, seconds: 120}
- show: pod/p
--- # Recorded
kubernetes: v1.37.2
digest: 7a74cf8605f7
outcomes:
  1 create Pod: '201'
  2 wait pod/p: reached
  3 show pod/p:
    conditions:
    - ContainersReady=False PodFailed
    - Initialized=True
    - 'PodReadyToStartContainers=False PodSandboxNotReady: pod sandbox is not ready'
    - PodScheduled=True
    - Ready=False PodFailed
    containers:
      c:
        ready: false
        restartCount: 0
        started: false
        state: terminated OOMKilled 137
    phase: Failed
    qosClass: Burstable
