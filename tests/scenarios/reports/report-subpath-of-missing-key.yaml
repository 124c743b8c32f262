# A subPath that names a missing key of an optional ConfigMap is mounted as an empty directory.
# Report: https://github.com/kubernetes/kubernetes/issues/54514
- create: {kind: ConfigMap, data: {present: here}}
- create:
    kind: Pod
    spec:
      restartPolicy: Never
      volumes:
      - {name: absent, configMap: {name: absent, optional: true}}
      - {name: partial, configMap: {name: x, optional: true}}
      containers:
      - run: |
          for f in /conf/no-map /conf/no-key /conf/key; do
            if [ -d $f ]; then echo "$f: directory"; ls -A $f; elif [ -f $f ]; then echo "$f: file"; else echo "$f: nothing"; fi
          done
        volumeMounts:
        - {name: absent, mountPath: /conf/no-map, subPath: settings}
        - {name: partial, mountPath: /conf/no-key, subPath: settings}
        - {name: partial, mountPath: /conf/key, subPath: present}
- {wait: pod/p, until: Succeeded, seconds: 120}
- logs: pod/p
--- # Recorded
kubernetes: v1.37.2
digest: a1500f5eecfc
outcomes:
  1 create ConfigMap: '201'
  2 create Pod: '201'
  3 wait pod/p: reached
  4 logs pod/p:
  - '/conf/no-map: directory'
  - '/conf/no-key: directory'
  - '/conf/key: file'
