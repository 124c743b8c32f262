# A budget adds up what a StatefulSet and a ReplicationController want, also the pod that is not made yet.
- create: {kind: StatefulSet, spec: {replicas: 2, template: {metadata: {labels: {tier: web}}, spec: {schedulerName: none}}}}
- create:
    kind: ReplicationController
    metadata: {name: old}
    spec: {replicas: 1, template: {metadata: {labels: {tier: web}}, spec: {schedulerName: none}}}
- {wait: pods, until: "length(@) == `2`"}
- patch: "pods?app=old"
  subresource: status
  with: {status: {phase: Running, conditions: [{type: Ready, status: "True", lastTransitionTime: "2020-01-01T00:00:00Z"}]}}
- create: {kind: PodDisruptionBudget, spec: {maxUnavailable: 34%, selector: {matchLabels: {tier: web}}}}
- {wait: poddisruptionbudget/x, until: "status.currentHealthy == `1`"}
- show: poddisruptionbudget/x
--- # Recorded
kubernetes: v1.37.2
digest: bae9d454efbd
outcomes:
  1 create StatefulSet: '201'
  2 create ReplicationController: '201'
  3 wait pods: reached
  4 patch pods?app=old: '200'
  5 create PodDisruptionBudget: '201'
  6 wait poddisruptionbudget/x: reached
  7 show poddisruptionbudget/x:
    conditions:
    - DisruptionAllowed=False InsufficientPods
    currentHealthy: 1
    desiredHealthy: 1
    disruptionsAllowed: 0
    expectedPods: 3
    observedGeneration: 1
