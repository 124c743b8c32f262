# When two Secrets in a projected volume have the same key, the pod is accepted and the later one wins.
# Report: https://github.com/kubernetes/kubernetes/issues/140635
- create: {kind: Secret, metadata: {name: one}, stringData: {shared: from-one, only-one: a}}
- create: {kind: Secret, metadata: {name: two}, stringData: {shared: from-two, only-two: b}}
- create:
    kind: Pod
    spec:
      restartPolicy: Never
      volumes:
      - {name: forward, projected: {sources: [{secret: {name: one}}, {secret: {name: two}}]}}
      - {name: backward, projected: {sources: [{secret: {name: two}}, {secret: {name: one}}]}}
      containers:
      - run: "grep . /forward/* /backward/*"
        volumeMounts: [{name: forward, mountPath: /forward}, {name: backward, mountPath: /backward}]
- {wait: pod/p, until: Succeeded, seconds: 120}
- logs: pod/p
- create:
    kind: Pod
    metadata: {name: q}
    spec:
      volumes:
      - name: v
        projected:
          sources:
          - secret: {name: one, items: [{key: shared, path: shared}]}
          - secret: {name: two, items: [{key: shared, path: shared}]}
      containers: [{volumeMounts: [{name: v, mountPath: /v}]}]
  dryRun: true
--- # Recorded
kubernetes: v1.37.2
digest: 07fc73130266
outcomes:
  1 create Secret: '201'
  2 create Secret: '201'
  3 create Pod: '201'
  4 wait pod/p: reached
  5 logs pod/p:
  - /forward/only-one:a
  - /forward/only-two:b
  - /forward/shared:from-two
  - /backward/only-one:a
  - /backward/only-two:b
  - /backward/shared:from-one
  6 create Pod: 422 spec.containers[0].volumeMounts[0].name, spec.volumes[0].projected
