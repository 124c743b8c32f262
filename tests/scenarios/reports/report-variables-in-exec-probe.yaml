# In the command of an exec probe, $(NAME) is replaced for a literal variable, but not by a value that comes from elsewhere.
# Report: https://github.com/kubernetes/kubernetes/issues/40846
- create: {kind: ConfigMap, data: {MAPPED: from-map}}
- create:
    kind: Pod
    spec:
      volumes: [{name: w, emptyDir: {}}]
      containers:
      - envFrom: [{configMapRef: {name: x}}]
        env:
        - {name: LITERAL, value: plain}
        - {name: NESTED, value: "$(LITERAL)-more"}
        - {name: KEY, valueFrom: {configMapKeyRef: {name: x, key: MAPPED}}}
        - {name: FIELD, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
        readinessProbe:
          exec:
            command:
            - sh
            - -c
            - 'printf "%s\n" "$@" "shell=$KEY" > /w/new && mv /w/new /w/seen'
            - sh
            - literal=$(LITERAL)
            - nested=$(NESTED)
            - key=$(KEY)
            - field=$(FIELD)
            - mapped=$(MAPPED)
          periodSeconds: 15
          timeoutSeconds: 15
        volumeMounts: [{name: w, mountPath: /w}]
- {wait: pod/p, until: Ready, seconds: 120}
- {exec: pod/p, run: cat /w/seen}
--- # Recorded
kubernetes: v1.37.2
digest: 5bbec05322ca
outcomes:
  1 create ConfigMap: '201'
  2 create Pod: '201'
  3 wait pod/p: reached
  4 exec pod/p:
    exitCode: 0
    output:
    - literal=plain
    - nested=$(LITERAL)-more
    - key=
    - field=
    - mapped=$(MAPPED)
    - shell=from-map
