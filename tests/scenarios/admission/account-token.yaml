# A pod gets the token and pull secrets of its account, unless the account or the pod says otherwise.
- create:
    kind: ServiceAccount
    metadata: {name: quiet}
    automountServiceAccountToken: false
    imagePullSecrets: [{name: registry}]
- create:
    kind: Pod
    metadata: {name: plain}
    spec:
      schedulingGates: [{name: example.com/hold}]
      containers: [{}]
- show: pod/plain
  fields: "spec.[serviceAccountName, imagePullSecrets, volumes[].projected, containers[].volumeMounts[].[mountPath, readOnly]]"
- create:
    kind: Pod
    metadata: {name: quiet}
    spec:
      schedulingGates: [{name: example.com/hold}]
      serviceAccount: quiet
      containers: [{}]
- show: pod/quiet
  fields: "spec.[serviceAccountName, imagePullSecrets, volumes[].projected, containers[].volumeMounts[].[mountPath, readOnly]]"
- create:
    kind: Pod
    metadata: {name: own}
    spec:
      schedulingGates: [{name: example.com/hold}]
      serviceAccountName: quiet
      automountServiceAccountToken: true
      imagePullSecrets: [{name: own}]
      containers: [{}]
- show: pod/own
  fields: "spec.[serviceAccountName, imagePullSecrets, volumes[].projected, containers[].volumeMounts[].[mountPath, readOnly]]"
- create:
    kind: Pod
    metadata: {name: covered}
    spec:
      schedulingGates: [{name: example.com/hold}]
      volumes: [{name: v, emptyDir: {}}]
      containers: [{volumeMounts: [{name: v, mountPath: /var/run/secrets/kubernetes.io/serviceaccount}]}]
- show: pod/covered
  fields: "spec.[serviceAccountName, imagePullSecrets, volumes[].projected, containers[].volumeMounts[].[mountPath, readOnly]]"
--- # Recorded
kubernetes: v1.37.2
digest: 25667543e296
outcomes:
  1 create ServiceAccount: '201'
  2 create Pod: '201'
  3 show pod/plain:
  - default
  - null
  - - defaultMode: 420
      sources:
      - serviceAccountToken:
          expirationSeconds: 3607
          path: token
      - configMap:
          items:
          - key: ca.crt
            path: ca.crt
          name: kube-root-ca.crt
      - downwardAPI:
          items:
          - fieldRef:
              apiVersion: v1
              fieldPath: metadata.namespace
            path: namespace
  - - - /var/run/secrets/kubernetes.io/serviceaccount
      - true
  4 create Pod: '201'
  5 show pod/quiet:
  - quiet
  - - name: registry
  - null
  - []
  6 create Pod: '201'
  7 show pod/own:
  - quiet
  - - name: own
  - - defaultMode: 420
      sources:
      - serviceAccountToken:
          expirationSeconds: 3607
          path: token
      - configMap:
          items:
          - key: ca.crt
            path: ca.crt
          name: kube-root-ca.crt
      - downwardAPI:
          items:
          - fieldRef:
              apiVersion: v1
              fieldPath: metadata.namespace
            path: namespace
  - - - /var/run/secrets/kubernetes.io/serviceaccount
      - true
  8 create Pod: '201'
  9 show pod/covered:
  - default
  - null
  - []
  - - - /var/run/secrets/kubernetes.io/serviceaccount
      - null
