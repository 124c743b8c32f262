# Since v1.35 a pod with its own users may be root when restricted, but may unmask /proc only under baseline.
- {patch: "namespace/{{namespace}}", with: {metadata: {labels: {pod-security.kubernetes.io/enforce: restricted}}}}
- sleep: 1
- create: &root
    kind: Pod
    spec:
      hostUsers: false
      securityContext: {runAsUser: 0, seccompProfile: {type: RuntimeDefault}}
      containers: [{securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}}]
  dryRun: true
- create: &unmasked
    kind: Pod
    spec:
      hostUsers: false
      securityContext: {seccompProfile: {type: RuntimeDefault}}
      containers: [{securityContext: {procMount: Unmasked, allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}}]
  dryRun: true
- {patch: "namespace/{{namespace}}", with: {metadata: {labels: {pod-security.kubernetes.io/enforce: baseline}}}}
- sleep: 1
- {create: *unmasked, dryRun: true}
- patch: "namespace/{{namespace}}"
  with: {metadata: {labels: {pod-security.kubernetes.io/enforce: restricted, pod-security.kubernetes.io/enforce-version: v1.34}}}
- sleep: 1
- {create: *root, dryRun: true}
--- # Recorded
kubernetes: v1.37.2
digest: 706c4076f32d
outcomes:
  1 patch namespace/{{namespace}}: '200'
  3 create Pod: '201'
  4 create Pod: '403 pods "p" is forbidden: violates PodSecurity "restricted:latest": procMount (container "c" must not set securityContext.procMount to "Unmasked")'
  5 patch namespace/{{namespace}}: '200'
  7 create Pod: '201'
  8 patch namespace/{{namespace}}: '200'
  10 create Pod: '403 pods "p" is forbidden: violates PodSecurity "restricted:v1.34": runAsNonRoot != true (pod or container "c" must set securityContext.runAsNonRoot=true), runAsUser=0 (pod must not set runAsUser=0)'
