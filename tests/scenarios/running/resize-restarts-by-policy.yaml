# With the resize policy RestartContainer, a change of memory restarts the container although it exits with 0 under OnFailure.
- create:
    kind: Pod
    spec:
      restartPolicy: OnFailure
      terminationGracePeriodSeconds: 60
      containers:
      - run: trap 'exit 0' TERM; touch /up; sleep 3600 & wait
        resources: {requests: {memory: 16Mi}, limits: {memory: 64Mi}}
        resizePolicy: [{resourceName: memory, restartPolicy: RestartContainer}]
- {wait: pod/p, until: Ready}
- {exec: pod/p, run: 'until [ -e /up ]; do sleep 1; done'}
- {patch: pod/p, subresource: resize, with: {spec: {containers: [{name: c, resources: {limits: {memory: 96Mi}}}]}}}
- {wait: pod/p, until: "status.containerStatuses[0].restartCount == `1` && status.containerStatuses[0].ready", seconds: 180}
- {wait: pod/p, until: "status.containerStatuses[0].resources.limits.memory == '96Mi' && !(status.conditions[?starts_with(type, 'PodResize')])", seconds: 120}
- show: pod/p
- {events: pod/p, reasons: [Killing]}
--- # Recorded
kubernetes: v1.37.2
digest: 5a6960342fe7
outcomes:
  1 create Pod: '201'
  2 wait pod/p: reached
  3 exec pod/p:
    exitCode: 0
    output: []
  4 patch pod/p: '200'
  5 wait pod/p: reached
  6 wait pod/p: reached
  7 show pod/p:
    conditions:
    - ContainersReady=True
    - Initialized=True
    - PodReadyToStartContainers=True
    - PodScheduled=True
    - Ready=True
    containers:
      c:
        lastState: terminated Completed 0
        ready: true
        restartCount: 1
        started: true
        state: running
    phase: Running
    qosClass: Burstable
  8 events pod/p:
  - 'Normal Killing: Container c resize requires restart'
