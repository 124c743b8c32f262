# A pod whose account is missing is refused, by the prefix of its name if that is to be generated.
- create:
    kind: Pod
    metadata: {name: p}
    spec:
      serviceAccountName: absent
      containers: [{}]
  dryRun: true
- create:
    kind: ReplicaSet
    spec: {template: {spec: {serviceAccountName: absent}}}
- {wait: replicaset/x, until: ReplicaFailure}
- show: replicaset/x
  fields: "status.conditions[].[type, reason, message]"
--- # Recorded
kubernetes: v1.37.2
digest: 45e6e048a802
outcomes:
  1 create Pod: '403 pods "p" is forbidden: error looking up service account account-missing/absent: serviceaccount "absent" not found'
  2 create ReplicaSet: '201'
  3 wait replicaset/x: reached
  4 show replicaset/x:
  - - ReplicaFailure
    - FailedCreate
    - 'pods "x-" is forbidden: error looking up service account account-missing/absent: serviceaccount "absent" not found'
