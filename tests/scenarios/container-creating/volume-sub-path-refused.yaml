# A container is not created if its subPathExpr lacks a value, is absolute or leads out of the volume.
- create:
    kind: Pod
    spec:
      volumes: [{name: v, emptyDir: {}}]
      containers:
      - env: [{name: EMPTY, value: ""}]
        volumeMounts: [{name: v, mountPath: /v, subPathExpr: $(UNSET)/$(EMPTY)}]
      - env: [{name: PART, value: /data}]
        volumeMounts: [{name: v, mountPath: /v, subPathExpr: $(PART)}]
      - env: [{name: PART, value: a/../b}]
        volumeMounts: [{name: v, mountPath: /v, subPathExpr: $(PART)}]
- {wait: pod/p, until: "length(status.containerStatuses[?state.waiting.reason == 'CreateContainerConfigError'] || `[]`) == `3`"}
- {show: pod/p, fields: "status.containerStatuses[].state"}
--- # Recorded
kubernetes: v1.37.2
digest: 3e4a7df03fee
outcomes:
  1 create Pod: '201'
  2 wait pod/p: reached
  3 show pod/p:
  - waiting:
      message: missing value for EMPTY, UNSET
      reason: CreateContainerConfigError
  - waiting:
      message: error SubPath `/data` must not be an absolute path
      reason: CreateContainerConfigError
  - waiting:
      message: 'unable to provision SubPath `a/../b`: must not contain ''..'''
      reason: CreateContainerConfigError
