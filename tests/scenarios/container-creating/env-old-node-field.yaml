# The field path spec.host is an old name of spec.nodeName.
- create:
    kind: Pod
    spec:
      restartPolicy: Never
      containers:
      - run: echo "$WHERE"
        env: [{name: WHERE, valueFrom: {fieldRef: {fieldPath: spec.host}}}]
- {wait: pod/p, until: Succeeded}
- logs: pod/p
--- # Recorded
kubernetes: v1.37.2
digest: 9379463dff0d
outcomes:
  1 create Pod: '201'
  2 wait pod/p: reached
  3 logs pod/p:
  - NODE
