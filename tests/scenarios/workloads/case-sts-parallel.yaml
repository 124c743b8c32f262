# A Parallel StatefulSet replaces its crashing pod when the template is corrected.
- create:
    kind: StatefulSet
    spec:
      podManagementPolicy: Parallel
      template:
        spec:
          containers:
            - run: test "$CODE" = ok && sleep 3600
- {wait: pods, until: "[?status.containerStatuses[0].restartCount]", seconds: 120}
- {patch: statefulset/x, with: {spec: {template: {spec: {containers: [{name: c, env: [{name: CODE, value: ok}]}]}}}}}
- {wait: statefulset/x, until: "status.availableReplicas == `1` && status.observedGeneration == `2`", seconds: 120}
- show: statefulset/x
- {show: statefulset/x, fields: status.currentRevision == status.updateRevision}
--- # Recorded
kubernetes: v1.37.2
digest: 3aa8f53cfd38
outcomes:
  1 create StatefulSet: '201'
  2 wait pods: reached
  3 patch statefulset/x: '200'
  4 wait statefulset/x: reached
  5 show statefulset/x:
    availableReplicas: 1
    collisionCount: 0
    currentReplicas: 1
    currentRevision: x-HASH
    observedGeneration: 2
    readyReplicas: 1
    replicas: 1
    updateRevision: x-HASH
    updatedReplicas: 1
  6 show statefulset/x: true
