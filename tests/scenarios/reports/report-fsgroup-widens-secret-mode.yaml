# With an fsGroup, the files of a Secret are readable by the group although their mode asks for less.
# Report: https://github.com/kubernetes/kubernetes/issues/57923
- create: {kind: Secret, stringData: {key: value}}
- create:
    kind: Pod
    spec:
      restartPolicy: Never
      securityContext: {runAsUser: 1500, fsGroup: 2500}
      volumes:
      - {name: owner, secret: {secretName: x, defaultMode: 256}}
      - {name: items, secret: {secretName: x, items: [{key: key, path: none, mode: 0}, {key: key, path: script, mode: 448}]}}
      containers:
      - run: "stat -L -c '%n %a %u %g' /owner/key /items/none /items/script; cat /owner/key"
        volumeMounts: [{name: owner, mountPath: /owner}, {name: items, mountPath: /items}]
- {wait: pod/p, until: Succeeded, seconds: 120}
- logs: pod/p
--- # Recorded
kubernetes: v1.37.2
digest: 5f7dd0e0f276
outcomes:
  1 create Secret: '201'
  2 create Pod: '201'
  3 wait pod/p: reached
  4 logs pod/p:
  - /owner/key 440 0 2500
  - /items/none 440 0 2500
  - /items/script 740 0 2500
  - value
