# A container restarts properly after the ConfigMap behind its subPath mount has changed, and only then sees the new content.
# Report: https://github.com/kubernetes/kubernetes/issues/68211
- create: {kind: ConfigMap, data: {key: old}}
- create:
    kind: Pod
    spec:
      volumes: [{name: conf, configMap: {name: x}}, {name: w, emptyDir: {}}]
      containers:
      - run: |
          if [ -e /w/ran ]; then grep . /single /whole/key; exec sleep 3600; fi
          touch /w/ran
          until grep -q new /whole/key; do sleep 2; done
          grep . /single /whole/key
          exit 1
        volumeMounts:
        - {name: conf, mountPath: /single, subPath: key}
        - {name: conf, mountPath: /whole}
        - {name: w, mountPath: /w}
- {wait: pod/p, until: Ready, seconds: 120}
- {patch: configmap/x, with: {data: {key: new}}}
- {wait: pod/p, until: "status.containerStatuses[0].restartCount == `1` && status.containerStatuses[0].ready", seconds: 300}
- sleep: 5
- {logs: pod/p, with: {previous: true}}
- logs: pod/p
- show: pod/p
--- # Recorded
kubernetes: v1.37.2
digest: c202bb2ef375
outcomes:
  1 create ConfigMap: '201'
  2 create Pod: '201'
  3 wait pod/p: reached
  4 patch configmap/x: '200'
  5 wait pod/p: reached
  7 logs pod/p:
  - /single:old
  - /whole/key:new
  8 logs pod/p:
  - /single:new
  - /whole/key:new
  9 show pod/p:
    conditions:
    - ContainersReady=True
    - Initialized=True
    - PodReadyToStartContainers=True
    - PodScheduled=True
    - Ready=True
    containers:
      c:
        lastState: terminated Error 1
        ready: true
        restartCount: 1
        started: true
        state: running
    phase: Running
    qosClass: BestEffort
