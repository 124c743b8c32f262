# The restricted level warns or refuses by its mode, and holds for ephemeral containers too.
- patch: "namespace/{{namespace}}"
  with: {metadata: {labels: {pod-security.kubernetes.io/warn: restricted}}}
- sleep: 1
- create:
    kind: Pod
    metadata: {name: warned}
    spec:
      containers: [{}]
  dryRun: true
- create:
    kind: CronJob
    spec: {schedule: "0 0 1 1 *", jobTemplate: {spec: {template: {spec: {restartPolicy: Never, containers: [{}]}}}}}
  dryRun: true
- patch: "namespace/{{namespace}}"
  with: {metadata: {labels: {pod-security.kubernetes.io/enforce: restricted}}}
- sleep: 1
- create:
    kind: Pod
    metadata: {name: refused}
    spec:
      containers: [{}]
  dryRun: true
- create:
    kind: Pod
    metadata: {name: p}
    spec:
      schedulingGates: [{name: example.com/hold}]
      securityContext: {runAsNonRoot: true, seccompProfile: {type: RuntimeDefault}}
      containers: [{securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}}]
- create:
    kind: Pod
    metadata: {name: root}
    spec:
      securityContext: {runAsNonRoot: true, runAsUser: 0, seccompProfile: {type: RuntimeDefault}}
      containers: [{securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}}]
  dryRun: true
- patch: pod/p
  subresource: ephemeralcontainers
  with: {spec: {ephemeralContainers: [{name: debug, image: "balsa/busybox:1"}]}}
- patch: "namespace/{{namespace}}"
  with: {metadata: {labels: {pod-security.kubernetes.io/audit: strict}}}
--- # Recorded
kubernetes: v1.37.2
digest: b9a9066ccdec
outcomes:
  1 patch namespace/{{namespace}}: '200'
  3 create Pod:
    answer: '201'
    warnings:
    - 'would violate PodSecurity "restricted:latest": allowPrivilegeEscalation != false (container "c" must set securityContext.allowPrivilegeEscalation=false), unrestricted capabilities (container "c" must set securityContext.capabilities.drop=["ALL"]), runAsNonRoot != true (pod or container "c" must set securityContext.runAsNonRoot=true), seccompProfile (pod or container "c" must set securityContext.seccompProfile.type to "RuntimeDefault" or "Localhost")'
  4 create CronJob:
    answer: '201'
    warnings:
    - 'would violate PodSecurity "restricted:latest": allowPrivilegeEscalation != false (container "c" must set securityContext.allowPrivilegeEscalation=false), unrestricted capabilities (container "c" must set securityContext.capabilities.drop=["ALL"]), runAsNonRoot != true (pod or container "c" must set securityContext.runAsNonRoot=true), seccompProfile (pod or container "c" must set securityContext.seccompProfile.type to "RuntimeDefault" or "Localhost")'
  5 patch namespace/{{namespace}}: '200'
  7 create Pod: '403 pods "refused" is forbidden: violates PodSecurity "restricted:latest": allowPrivilegeEscalation != false (container "c" must set securityContext.allowPrivilegeEscalation=false), unrestricted capabilities (container "c" must set securityContext.capabilities.drop=["ALL"]), runAsNonRoot != true (pod or container "c" must set securityContext.runAsNonRoot=true), seccompProfile (pod or container "c" must set securityContext.seccompProfile.type to "RuntimeDefault" or "Localhost")'
  8 create Pod: '201'
  9 create Pod: '403 pods "root" is forbidden: violates PodSecurity "restricted:latest": runAsUser=0 (pod must not set runAsUser=0)'
  10 patch pod/p: '403 pods "p" is forbidden: violates PodSecurity "restricted:latest": allowPrivilegeEscalation != false (container "debug" must set securityContext.allowPrivilegeEscalation=false), unrestricted capabilities (container "debug" must set securityContext.capabilities.drop=["ALL"])'
  11 patch namespace/{{namespace}}: 422 metadata.labels[pod-security.kubernetes.io/audit]
