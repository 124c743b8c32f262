# A budget expects a Deployment's replicas once, although its pods belong to two ReplicaSets.
- create:
    kind: Deployment
    spec:
      replicas: 2
      strategy: {rollingUpdate: {maxSurge: 1, maxUnavailable: 0}}
      template: {spec: {schedulerName: none}}
- {wait: pods, until: "length(@) == `2`"}
- {patch: pods, with: {metadata: {labels: {marked: "yes"}}}}
- patch: "pods?marked"
  subresource: status
  with: &ready {status: {phase: Running, conditions: [{type: Ready, status: "True", lastTransitionTime: "2020-01-01T00:00:00Z"}]}}
- {patch: "pods?!marked", subresource: status, with: *ready}
- {wait: deployment/x, until: NewReplicaSetAvailable}
- {patch: deployment/x, with: {spec: {template: {metadata: {labels: {v: "2"}}}}}}
- {wait: pods, until: "length(@) == `3`"}
- create: {kind: PodDisruptionBudget, spec: {maxUnavailable: 1, selector: {matchLabels: {app: x}}}}
- {wait: poddisruptionbudget/x, until: status.observedGeneration}
- show: poddisruptionbudget/x
- {evict: "pods?marked", with: {dryRun: [All]}}
--- # Recorded
kubernetes: v1.37.2
digest: 1c8eb188583f
outcomes:
  1 create Deployment: '201'
  2 wait pods: reached
  3 patch pods: '200'
  4 patch pods?marked: '200'
  5 patch pods?!marked: '200'
  6 wait deployment/x: reached
  7 patch deployment/x: '200'
  8 wait pods: reached
  9 create PodDisruptionBudget: '201'
  10 wait poddisruptionbudget/x: reached
  11 show poddisruptionbudget/x:
    conditions:
    - DisruptionAllowed=True SufficientPods
    currentHealthy: 2
    desiredHealthy: 1
    disruptionsAllowed: 1
    expectedPods: 2
    observedGeneration: 1
  12 evict pods?marked: '201'
