# Secret, downward API and projected volumes are sticky, and with an fsGroup all their directories are setgid.
- create: {kind: ConfigMap, data: {key: value}}
- create: {kind: Secret, stringData: {key: value}}
- create:
    kind: Pod
    metadata: {name: plain}
    spec:
      restartPolicy: Never
      volumes: &volumes
      - {name: config, configMap: {name: x, items: [{key: key, path: below/key}]}}
      - {name: secret, secret: {secretName: x, items: [{key: key, path: below/key}]}}
      - {name: downward, downwardAPI: {items: [{path: name, fieldRef: {fieldPath: metadata.name}}]}}
      - {name: projected, projected: {sources: [{configMap: {name: x}}]}}
      containers: &containers
      - run: cd /v; stat -L -c '%n %a %u:%g' config config/below secret secret/..data secret/below downward projected
        volumeMounts:
        - {name: config, mountPath: /v/config}
        - {name: secret, mountPath: /v/secret}
        - {name: downward, mountPath: /v/downward}
        - {name: projected, mountPath: /v/projected}
- create:
    kind: Pod
    metadata: {name: grouped}
    spec: {restartPolicy: Never, securityContext: {fsGroup: 2000}, volumes: *volumes, containers: *containers}
- {wait: pods, until: Succeeded, seconds: 120}
- logs: pod/plain
- logs: pod/grouped
--- # Recorded
kubernetes: v1.37.2
digest: 54fa1079e132
outcomes:
  1 create ConfigMap: '201'
  2 create Secret: '201'
  3 create Pod: '201'
  4 create Pod: '201'
  5 wait pods: reached
  6 logs pod/plain:
  - config 777 0:0
  - config/below 755 0:0
  - secret 1777 0:0
  - secret/..data 755 0:0
  - secret/below 755 0:0
  - downward 1777 0:0
  - projected 1777 0:0
  7 logs pod/grouped:
  - config 2777 0:2000
  - config/below 2755 0:2000
  - secret 3777 0:2000
  - secret/..data 2755 0:2000
  - secret/below 2755 0:2000
  - downward 3777 0:2000
  - projected 3777 0:2000
