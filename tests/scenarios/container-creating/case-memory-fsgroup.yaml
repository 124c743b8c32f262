# A memory volume belongs to the pod's fsGroup, and so do the files that are made in it.
- create:
    kind: Pod
    spec:
      restartPolicy: Never
      securityContext: {fsGroup: 2000}
      volumes: [{name: m, emptyDir: {medium: Memory}}]
      containers:
      - run: touch /m/f; stat -c '%n %a %u:%g' /m; stat -c '%n %u:%g' /m/f
        volumeMounts: [{name: m, mountPath: /m}]
- {wait: pod/p, until: Succeeded}
- logs: pod/p
--- # Recorded
kubernetes: v1.37.2
digest: 08a5308e4706
outcomes:
  1 create Pod: '201'
  2 wait pod/p: reached
  3 logs pod/p:
  - /m 3777 0:2000
  - /m/f 0:2000
