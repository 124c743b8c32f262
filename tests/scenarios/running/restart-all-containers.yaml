# The rule RestartAllContainers runs the init container again, and the volumes stay.
- create:
    kind: Pod
    spec:
      restartPolicy: Never
      volumes: [{name: v, emptyDir: {}}]
      initContainers:
      - run: echo init >>/v/order
        volumeMounts: [{name: v, mountPath: /v}]
      containers:
      - run: echo app >>/v/order; until [ -e /go ]; do sleep 1; done; sleep 2; exit 88
        restartPolicy: Never
        restartPolicyRules: [{action: RestartAllContainers, exitCodes: {operator: In, values: [88]}}]
        volumeMounts: [{name: v, mountPath: /v}]
- {wait: pod/p, until: Ready, seconds: 120}
- {exec: pod/p, run: touch /go}
- {wait: pod/p, until: "status.containerStatuses[0].restartCount > `0` && status.containerStatuses[0].ready", seconds: 180}
- show: pod/p
- {exec: pod/p, run: 'until [ `wc -l </v/order` -ge 4 ]; do sleep 1; done; cat /v/order'}
--- # Recorded
kubernetes: v1.37.2
digest: 98af1e22f25b
outcomes:
  1 create Pod: '201'
  2 wait pod/p: reached
  3 exec pod/p:
    exitCode: 0
    output: []
  4 wait pod/p: reached
  5 show pod/p:
    conditions:
    - AllContainersRestarting=False
    - ContainersReady=True
    - Initialized=True
    - PodReadyToStartContainers=True
    - PodScheduled=True
    - Ready=True
    containers:
      c:
        lastState: 'terminated RestartingAllContainers 137: The container is removed because RestartAllContainers in place'
        ready: true
        restartCount: 1
        started: true
        state: running
      i:
        lastState: 'terminated RestartingAllContainers 137: The container is removed because RestartAllContainers in place'
        ready: true
        restartCount: 1
        started: false
        state: terminated Completed 0
    phase: Running
    qosClass: BestEffort
  6 exec pod/p:
    exitCode: 0
    output:
    - init
    - app
    - init
    - app
