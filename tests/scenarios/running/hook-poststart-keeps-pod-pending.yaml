# During a postStart hook the pod is Pending and its container is being created, but a command can run in it.
- create:
    kind: Pod
    spec:
      containers:
      - lifecycle: {postStart: {exec: {command: [sh, -c, 'until [ -e /go ]; do sleep 1; done']}}}
- {wait: events, until: "length([?reason == 'Started']) > `0`", seconds: 180}
- show: pod/p
- {exec: pod/p, run: touch /go}
- {wait: pod/p, until: Ready}
- show: pod/p
--- # Recorded
kubernetes: v1.37.2
digest: 4f35f6c9d973
outcomes:
  1 create Pod: '201'
  2 wait events: reached
  3 show pod/p:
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
        started: false
        state: waiting ContainerCreating
    phase: Pending
    qosClass: BestEffort
  4 exec pod/p:
    exitCode: 0
    output: []
  5 wait pod/p: reached
  6 show pod/p:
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
    phase: Running
    qosClass: BestEffort
