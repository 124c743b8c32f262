# A subPath may have "." and repeated or final slashes.
- create:
    kind: Pod
    spec:
      restartPolicy: Never
      volumes: [{name: v, emptyDir: {}}]
      containers:
      - run: touch /data/one /deep/two /same/three; find /all | sort
        volumeMounts:
        - {name: v, mountPath: /all}
        - {name: v, mountPath: /data, subPath: ./data}
        - {name: v, mountPath: /deep, subPath: a//b/./}
        - {name: v, mountPath: /same, subPath: .}
- {wait: pod/p, until: Succeeded}
- logs: pod/p
--- # Recorded
kubernetes: v1.37.2
digest: 7beb9c56943b
outcomes:
  1 create Pod: '201'
  2 wait pod/p: reached
  3 logs pod/p:
  - /all
  - /all/a
  - /all/a/b
  - /all/a/b/two
  - /all/data
  - /all/data/one
  - /all/three
