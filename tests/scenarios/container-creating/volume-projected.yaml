# A projected volume joins its sources, the later one wins, and the token belongs to the user that all containers share.
- create: {kind: ConfigMap, data: {shared: from the ConfigMap, own: only here}}
- create: {kind: Secret, stringData: {shared: from the Secret}}
- create:
    kind: Pod
    metadata:
      labels: {b: "2", a: "1"}
      annotations: {note: "two\n\"lines\""}
    spec:
      restartPolicy: Never
      securityContext: {runAsUser: 1000}
      volumes:
      - name: v
        projected:
          defaultMode: 292
          sources:
          - configMap: {name: x}
          - secret: {name: x}
          - serviceAccountToken: {path: token, audience: test, expirationSeconds: 600}
          - downwardAPI:
              items:
              - {path: pod/labels, fieldRef: {fieldPath: metadata.labels}}
              - {path: pod/annotations, fieldRef: {fieldPath: metadata.annotations}}
              - {path: pod/memory, resourceFieldRef: {containerName: c, resource: limits.memory, divisor: 1Mi}}
      containers:
      - run: |
          grep '' /v/shared /v/own /v/pod/memory
          grep '^[ab]=' /v/pod/labels
          grep ^note= /v/pod/annotations
          stat -L -c '%n %a %u:%g' /v/own /v/token /var/run/secrets/kubernetes.io/serviceaccount/*
        resources: {limits: {memory: 64Mi}}
        volumeMounts: [{name: v, mountPath: /v}]
- {wait: pod/p, until: Succeeded}
- logs: pod/p
--- # Recorded
kubernetes: v1.37.2
digest: 899291a18a1d
outcomes:
  1 create ConfigMap: '201'
  2 create Secret: '201'
  3 create Pod: '201'
  4 wait pod/p: reached
  5 logs pod/p:
  - /v/shared:from the Secret
  - /v/own:only here
  - /v/pod/memory:64
  - a="1"
  - b="2"
  - note="two\n\"lines\""
  - /v/own 444 0:0
  - /v/token 600 1000:0
  - /var/run/secrets/kubernetes.io/serviceaccount/ca.crt 644 0:0
  - /var/run/secrets/kubernetes.io/serviceaccount/namespace 644 0:0
  - /var/run/secrets/kubernetes.io/serviceaccount/token 600 1000:0
