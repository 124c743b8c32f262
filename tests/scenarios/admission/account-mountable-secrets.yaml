# An account that enforces mountable secrets refuses pods that use others.
- create:
    kind: ServiceAccount
    metadata: {name: x, annotations: {kubernetes.io/enforce-mountable-secrets: "true"}}
    secrets: [{name: own}]
- create:
    kind: Pod
    metadata: {name: allowed}
    spec:
      serviceAccountName: x
      volumes: [{name: v, secret: {secretName: own}}]
      containers: [{}]
  dryRun: true
- create:
    kind: Pod
    metadata: {name: volume}
    spec:
      serviceAccountName: x
      volumes: [{name: v, secret: {secretName: other}}]
      containers: [{}]
  dryRun: true
- create:
    kind: Pod
    metadata: {name: variable}
    spec:
      serviceAccountName: x
      containers: [{env: [{name: A, valueFrom: {secretKeyRef: {name: other, key: k}}}]}]
  dryRun: true
- create:
    kind: Pod
    metadata: {name: source}
    spec:
      serviceAccountName: x
      initContainers: [{envFrom: [{secretRef: {name: other}}]}]
      containers: [{}]
  dryRun: true
- create:
    kind: Pod
    metadata: {name: pull}
    spec:
      serviceAccountName: x
      imagePullSecrets: [{name: own}]
      containers: [{}]
  dryRun: true
--- # Recorded
kubernetes: v1.37.2
digest: bd987c8b5339
outcomes:
  1 create ServiceAccount:
    answer: '201'
    warnings:
    - 'metadata.annotations[kubernetes.io/enforce-mountable-secrets]: deprecated in v1.32+; prefer separate namespaces to isolate access to mounted secrets'
  2 create Pod: '201'
  3 create Pod: '403 pods "volume" is forbidden: volume with secret.secretName="other" is not allowed because service account x does not reference that secret'
  4 create Pod: '403 pods "variable" is forbidden: container c with envVar A referencing secret.secretName="other" is not allowed because service account x does not reference that secret'
  5 create Pod: '403 pods "source" is forbidden: init container i with envFrom referencing secret.secretName="other" is not allowed because service account x does not reference that secret'
  6 create Pod: '403 pods "pull" is forbidden: imagePullSecrets[0].name="own" is not allowed because service account x does not reference that imagePullSecret'
