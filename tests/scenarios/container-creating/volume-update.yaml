# A volume follows its ConfigMap, also an optional one that is created later; a subPath and a variable keep the old value.
- create: {kind: ConfigMap, data: {changed: old, removed: old}}
- create:
    kind: Pod
    spec:
      restartPolicy: Never
      volumes:
      - {name: v, configMap: {name: x}}
      - {name: late, configMap: {name: late, optional: true}}
      containers:
      - run: |
          httpd -p 8080 -h /www
          until [ -e /v/added ] && [ ! -L /v/removed ] && [ -e /late/key ]; do sleep 1; done
          grep '' /v/* /late/key /single
          echo "variable: $VALUE"
        env: [{name: VALUE, valueFrom: {configMapKeyRef: {name: x, key: changed}}}]
        readinessProbe: {httpGet: {port: 8080}, periodSeconds: 2, timeoutSeconds: 10}
        volumeMounts:
        - {name: v, mountPath: /v}
        - {name: v, mountPath: /single, subPath: changed}
        - {name: late, mountPath: /late}
- {wait: pod/p, until: Ready}
- {patch: configmap/x, with: {data: {changed: new, added: new, removed: null}}}
- create: {kind: ConfigMap, metadata: {name: late}, data: {key: new}}
- {patch: pod/p, with: {metadata: {annotations: {refresh: now}}}}
- {wait: pod/p, until: Succeeded, seconds: 180}
- logs: pod/p
--- # Recorded
kubernetes: v1.37.2
digest: 8fba4d81aa88
outcomes:
  1 create ConfigMap: '201'
  2 create Pod: '201'
  3 wait pod/p: reached
  4 patch configmap/x: '200'
  5 create ConfigMap: '201'
  6 patch pod/p: '200'
  7 wait pod/p: reached
  8 logs pod/p:
  - /v/added:new
  - /v/changed:new
  - /late/key:new
  - /single:old
  - 'variable: old'
