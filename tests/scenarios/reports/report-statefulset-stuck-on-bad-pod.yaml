# A StatefulSet does not replace a pod that never became ready when its template is corrected; the pod has to be deleted.
# Report: https://github.com/kubernetes/kubernetes/issues/60164
- create:
    kind: StatefulSet
    spec:
      serviceName: x
      replicas: 2
      template: {spec: {containers: [{image: "127.0.0.1:1/absent:1", run: "trap 'exit 0' TERM; sleep 3600 & wait"}]}}
- {wait: pods, until: ImagePullBackOff, seconds: 120}
- {patch: statefulset/x, with: {spec: {template: {spec: {containers: [{name: c, image: "balsa/busybox:1"}]}}}}}
- {wait: statefulset/x, until: "status.observedGeneration == `2`"}
- sleep: 15
- {show: pods, fields: "[].[metadata.name, spec.containers[0].image, status.phase]"}
- {show: statefulset/x, fields: "status.{replicas: replicas, current: currentReplicas, updated: updatedReplicas, same: currentRevision == updateRevision}"}
- delete: pod/x-0
- {wait: statefulset/x, until: "status.readyReplicas == `2`", seconds: 180}
- {show: pods, fields: "[].[metadata.name, spec.containers[0].image, status.phase]"}
--- # Recorded
kubernetes: v1.37.2
digest: e40b0539d5cc
outcomes:
  1 create StatefulSet: '201'
  2 wait pods: reached
  3 patch statefulset/x: '200'
  4 wait statefulset/x: reached
  6 show pods:
  - - x-0
    - 127.0.0.1:1/absent:1
    - Pending
  7 show statefulset/x:
    current: 1
    replicas: 1
    same: false
    updated: null
  8 delete pod/x-0: '200'
  9 wait statefulset/x: reached
  10 show pods:
  - - x-0
    - balsa/busybox:1
    - Running
  - - x-1
    - balsa/busybox:1
    - Running
