# A budget counts the pods of a Deployment, and says when it selects none or one without a controller.
- create: {kind: Deployment, spec: {replicas: 2, template: {spec: {schedulerName: none}}}}
- {wait: pods, until: "length(@) == `2`"}
- {patch: pods, with: {metadata: {labels: {marked: "yes"}}}}
- patch: "pods?marked"
  subresource: status
  with: &ready {status: {phase: Running, conditions: [{type: Ready, status: "True", lastTransitionTime: "2020-01-01T00:00:00Z"}]}}
- {patch: "pods?!marked", subresource: status, with: *ready}
- create: {kind: Pod, metadata: {labels: {app: alone}}, spec: {schedulerName: none}}
- {patch: pod/p, subresource: status, with: *ready}
- {wait: deployment/x, until: NewReplicaSetAvailable}
- create: {kind: PodDisruptionBudget, metadata: {name: half}, spec: {minAvailable: 50%, selector: {matchLabels: {app: x}}}}
- create: {kind: PodDisruptionBudget, metadata: {name: nobody}, spec: {maxUnavailable: 1, selector: {matchLabels: {app: nobody}}}}
- create: {kind: PodDisruptionBudget, metadata: {name: alone}, spec: {maxUnavailable: 1, selector: {matchLabels: {app: alone}}}}
- {wait: poddisruptionbudgets, until: "length([?status.observedGeneration]) == `3`"}
- {show: poddisruptionbudgets, fields: "[].{name: metadata.name, status: status}"}
- events: poddisruptionbudget/half
- events: poddisruptionbudget/nobody
- events: poddisruptionbudget/alone
--- # Recorded
kubernetes: v1.37.2
digest: 28552281d771
outcomes:
  1 create Deployment: '201'
  2 wait pods: reached
  3 patch pods: '200'
  4 patch pods?marked: '200'
  5 patch pods?!marked: '200'
  6 create Pod: '201'
  7 patch pod/p: '200'
  8 wait deployment/x: reached
  9 create PodDisruptionBudget: '201'
  10 create PodDisruptionBudget: '201'
  11 create PodDisruptionBudget: '201'
  12 wait poddisruptionbudgets: reached
  13 show poddisruptionbudgets:
  - name: alone
    status:
      conditions:
      - lastTransitionTime: TIME
        message: ''
        observedGeneration: 1
        reason: InsufficientPods
        status: 'False'
        type: DisruptionAllowed
      currentHealthy: 1
      desiredHealthy: 0
      disruptionsAllowed: 0
      expectedPods: 0
      observedGeneration: 1
  - name: half
    status:
      conditions:
      - lastTransitionTime: TIME
        message: ''
        observedGeneration: 1
        reason: SufficientPods
        status: 'True'
        type: DisruptionAllowed
      currentHealthy: 2
      desiredHealthy: 1
      disruptionsAllowed: 1
      expectedPods: 2
      observedGeneration: 1
  - name: nobody
    status:
      conditions:
      - lastTransitionTime: TIME
        message: ''
        observedGeneration: 1
        reason: InsufficientPods
        status: 'False'
        type: DisruptionAllowed
      currentHealthy: 0
      desiredHealthy: 0
      disruptionsAllowed: 0
      expectedPods: 0
      observedGeneration: 1
  14 events poddisruptionbudget/half: []
  15 events poddisruptionbudget/nobody:
  - 'Normal NoPods: No matching pods found'
  16 events poddisruptionbudget/alone:
  - 'Warning UnmanagedPods: Pods selected by this PodDisruptionBudget (selector: &LabelSelector{MatchLabels:map[string]string{app: alone,},MatchExpressions:[]LabelSelectorRequirement{},}) were found to be unmanaged. As a result, the status of the PDB cannot be calculated correctly, which may result in undefined behavior. To account for these pods please set ".spec.minAvailable" field of the PDB to an integer value.'
