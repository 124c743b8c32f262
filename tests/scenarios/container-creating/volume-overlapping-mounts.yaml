# Of two mounts at one path the later is seen, a mount may lie below a ConfigMap, and a relative mountPath starts at the root.
- create: {kind: ConfigMap, data: {key: value}}
- create:
    kind: Pod
    spec:
      restartPolicy: Never
      volumes: [{name: config, configMap: {name: x}}, {name: scratch, emptyDir: {}}]
      containers:
      - run: touch /config/below/written; ls /twice /config /relative
        volumeMounts:
        - {name: scratch, mountPath: /twice}
        - {name: config, mountPath: /twice/}
        - {name: scratch, mountPath: /config/below}
        - {name: config, mountPath: /config}
        - {name: scratch, mountPath: relative}
- {wait: pod/p, until: Succeeded}
- logs: pod/p
--- # Recorded
kubernetes: v1.37.2
digest: 3da4b470c5ed
outcomes:
  1 create ConfigMap: '201'
  2 create Pod: '201'
  3 wait pod/p: reached
  4 logs pod/p:
  - '/config:'
  - below
  - key
  - ''
  - '/relative:'
  - written
  - ''
  - '/twice:'
  - below
  - key
