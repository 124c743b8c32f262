# A pod waits without a sandbox for a missing key or Secret, names them in events, and starts once they exist.
- create: {kind: ConfigMap, data: {other: x}}
- create:
    kind: Pod
    spec:
      restartPolicy: Never
      volumes:
      - {name: key, configMap: {name: x, items: [{key: wanted, path: wanted}]}}
      - {name: both, projected: {sources: [{secret: {name: first}}, {secret: {name: second}}]}}
      containers:
      - run: grep '' /key/* /both/*
        volumeMounts: [{name: key, mountPath: /key}, {name: both, mountPath: /both}]
- {wait: events, until: "[?contains(message, 'wanted')] && [?contains(message, 'first')]"}
- show: pod/p
- {events: pod/p, reasons: [FailedMount]}
- {patch: configmap/x, with: {data: {wanted: here}}}
- create: {kind: Secret, metadata: {name: first}, stringData: {one: "1"}}
- create: {kind: Secret, metadata: {name: second}, stringData: {two: "2"}}
- {wait: pod/p, until: Succeeded, seconds: 180}
- logs: pod/p
--- # Recorded
kubernetes: v1.37.2
digest: 34152fd3a573
outcomes:
  1 create ConfigMap: '201'
  2 create Pod: '201'
  3 wait events: reached
  4 show pod/p:
    conditions:
    - 'ContainersReady=False ContainersNotReady: containers with unready status: [c]'
    - Initialized=True
    - 'PodReadyToStartContainers=False PodSandboxNotReady: no pod sandbox exists'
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
  5 events pod/p:
  - 'Warning FailedMount: MountVolume.SetUp failed for volume "both" : [secret "first" not found, secret "second" not found]'
  - 'Warning FailedMount: MountVolume.SetUp failed for volume "key" : configmap references non-existent config key: wanted'
  6 patch configmap/x: '200'
  7 create Secret: '201'
  8 create Secret: '201'
  9 wait pod/p: reached
  10 logs pod/p:
  - /key/wanted:here
  - /both/one:1
  - /both/two:2
