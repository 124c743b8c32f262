# A single file cannot be mounted by subPath below a ConfigMap volume, neither at a new name nor over one of its keys.
- create: {kind: ConfigMap, data: {key: outer}}
- create: {kind: Secret, stringData: {key: inner}}
- create:
    kind: Pod
    spec:
      restartPolicy: Never
      volumes:
      - {name: first, configMap: {name: x}}
      - {name: second, configMap: {name: x}}
      - {name: secret, secret: {secretName: x}}
      containers:
      - run: cat /config/extra >/dev/termination-log
        volumeMounts: [{name: first, mountPath: /config}, {name: secret, mountPath: /config/extra, subPath: key}]
      - run: cat /config/key >/dev/termination-log
        volumeMounts: [{name: second, mountPath: /config}, {name: secret, mountPath: /config/key, subPath: key}]
- {wait: pod/p, until: "status.phase == 'Succeeded' || status.phase == 'Failed'", seconds: 120}
- show: pod/p
--- # Recorded
kubernetes: v1.37.2
digest: b58a58352eff
outcomes:
  1 create ConfigMap: '201'
  2 create Secret: '201'
  3 create Pod: '201'
  4 wait pod/p: reached
  5 show pod/p:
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
        state: terminated StartError 128
      c2:
        ready: false
        restartCount: 0
        started: false
        state: terminated StartError 128
    phase: Failed
    qosClass: BestEffort
