# A pod that exceeds an emptyDir's sizeLimit is evicted for good, whatever its restart policy, and is no disruption target.
- create:
    kind: Pod
    spec:
      volumes: [{name: v, emptyDir: {sizeLimit: 1Mi}}]
      containers:
      - run: head -c 2000000 /dev/urandom >/v/big; exec sleep 3600
        volumeMounts: [{name: v, mountPath: /v}]
- {wait: pod/p, until: Evicted, seconds: 240}
- {show: pod/p, fields: "[status.phase, status.reason, status.message]"}
- {events: pod/p, reasons: [Evicted]}
- {show: pod/p, fields: "status.conditions[?type == 'DisruptionTarget' || type == 'Ready'].[type, status]"}
--- # Recorded
kubernetes: v1.37.2
digest: d483279e131e
outcomes:
  1 create Pod: '201'
  2 wait pod/p: reached
  3 show pod/p:
  - Failed
  - Evicted
  - 'Usage of EmptyDir volume "v" exceeds the limit "1Mi". '
  4 events pod/p:
  - 'Warning Evicted: Usage of EmptyDir volume "v" exceeds the limit "1Mi". '
  5 show pod/p:
  - - Ready
    - 'False'
