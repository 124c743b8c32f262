# DisruptionTarget is taken back from a pod that was not deleted within two minutes, unless its node set it.
- create: {kind: Pod, metadata: {name: by-node}, spec: {schedulerName: none}}
- create: {kind: Pod, spec: {schedulerName: none}}
- patch: pod/by-node
  subresource: status
  with: {status: {conditions: [{type: DisruptionTarget, status: "True", reason: TerminationByKubelet, lastTransitionTime: "2020-01-01T00:00:00Z"}]}}
- patch: pod/p
  subresource: status
  with: {status: {conditions: [{type: DisruptionTarget, status: "True", reason: PreemptionByScheduler, message: why, lastTransitionTime: "2020-01-01T00:00:00Z"}]}}
- {wait: pod/p, until: "status.conditions[?type == 'DisruptionTarget' && status == 'False']"}
- {show: pods, fields: "[].[metadata.name, status.conditions[].[type, status, reason, message]]"}
--- # Recorded
kubernetes: v1.37.2
digest: 732cdba6924a
outcomes:
  1 create Pod: '201'
  2 create Pod: '201'
  3 patch pod/by-node: '200'
  4 patch pod/p: '200'
  5 wait pod/p: reached
  6 show pods:
  - - by-node
    - - - DisruptionTarget
        - 'True'
        - TerminationByKubelet
        - null
  - - p
    - - - DisruptionTarget
        - 'False'
        - null
        - null
