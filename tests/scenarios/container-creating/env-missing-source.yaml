# A container waits for a missing Secret and then for a missing key, and neither counts as a restart or fails the pod.
- create: {kind: ConfigMap, data: {other: x}}
- create:
    kind: Pod
    spec:
      restartPolicy: Never
      containers:
      - run: echo $FROM_SECRET $FROM_MAP
        envFrom: [{secretRef: {name: x}}]
        env: [{name: FROM_MAP, valueFrom: {configMapKeyRef: {name: x, key: wanted}}}]
- {wait: pod/p, until: CreateContainerConfigError}
- {show: pod/p, fields: "[status.phase, status.containerStatuses[0].state]"}
- create: {kind: Secret, stringData: {FROM_SECRET: one}}
- {wait: pod/p, until: "contains(status.containerStatuses[0].state.waiting.message || '', 'wanted')"}
- {show: pod/p, fields: "[status.phase, status.containerStatuses[0].state]"}
- {patch: configmap/x, with: {data: {wanted: two}}}
- {wait: pod/p, until: Succeeded}
- show: pod/p
- logs: pod/p
--- # Recorded
kubernetes: v1.37.2
digest: 194c23f52518
outcomes:
  1 create ConfigMap: '201'
  2 create Pod: '201'
  3 wait pod/p: reached
  4 show pod/p:
  - Pending
  - waiting:
      message: secret "x" not found
      reason: CreateContainerConfigError
  5 create Secret: '201'
  6 wait pod/p: reached
  7 show pod/p:
  - Pending
  - waiting:
      message: couldn't find key wanted in ConfigMap env-missing-source/x
      reason: CreateContainerConfigError
  8 patch configmap/x: '200'
  9 wait pod/p: reached
  10 show pod/p:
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
  11 logs pod/p:
  - one two
