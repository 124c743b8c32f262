# A StatefulSet takes up a revision that differs from its template only by defaults, and makes no other.
- create:
    kind: ControllerRevision
    metadata: {name: x-earlier, labels: {app: x}}
    revision: 1
    data:
      spec:
        template:
          $patch: replace
          metadata: {creationTimestamp: null, labels: {app: x}}
          # With sorted keys: Kubernetes' patch that adopts a revision sorts them, and its data must stay the same.
          spec: {containers: [{image: "balsa/busybox:1", name: c}], schedulerName: none, terminationGracePeriodSeconds: 2}
- sleep: 2
- create: {kind: StatefulSet, spec: {template: {spec: {schedulerName: none, containers: [{image: "balsa/busybox:1"}]}}}}
- {wait: statefulset/x, until: "status.replicas == `1`"}
- {show: statefulset/x, fields: "status.[currentRevision == 'x-earlier', updateRevision == 'x-earlier']"}
- {show: controllerrevisions, fields: "[].revision"}
--- # Recorded
kubernetes: v1.37.2
digest: 40d476a77707
outcomes:
  1 create ControllerRevision: '201'
  3 create StatefulSet: '201'
  4 wait statefulset/x: reached
  5 show statefulset/x:
  - true
  - true
  6 show controllerrevisions:
  - 1
