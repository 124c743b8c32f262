# A volume that no container mounts is not set up, so it may name what does not exist.
- create:
    kind: Pod
    spec:
      restartPolicy: Never
      volumes:
      - {name: tls, secret: {secretName: absent}}
      - {name: host, hostPath: {path: "/tmp/{{namespace}}/absent", type: Directory}}
      containers: [{run: "true"}]
- {wait: pod/p, until: Succeeded}
- show: pod/p
--- # Recorded
kubernetes: v1.37.2
digest: 43943ad1ea90
outcomes:
  1 create Pod: '201'
  2 wait pod/p: reached
  3 show pod/p:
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
        state: terminated Completed 0
    phase: Succeeded
    qosClass: BestEffort
