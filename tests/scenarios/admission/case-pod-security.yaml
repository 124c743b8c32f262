# A stricter level warns of existing pods and of new workloads, and lets an older pod lose its gate but not change its image.
- create:
    kind: Pod
    metadata: {name: p}
    spec:
      schedulingGates: [{name: example.com/hold}]
      schedulerName: nobody
      containers: [{}]
- sleep: 1
- patch: "namespace/{{namespace}}"
  with: {metadata: {labels: {pod-security.kubernetes.io/enforce: restricted}}}
- sleep: 1
- create:
    kind: Deployment
    spec: {replicas: 0}
- patch: pod/p
  with: [{op: remove, path: /spec/schedulingGates}]
- patch: pod/p
  with: {spec: {containers: [{name: c, image: "balsa/busybox:2"}]}}
--- # Recorded
kubernetes: v1.37.2
digest: 7a3a0dc8a06e
outcomes:
  1 create Pod: '201'
  3 patch namespace/{{namespace}}:
    answer: '200'
    warnings:
    - existing pods in namespace "case-pod-security" violate the new PodSecurity enforce level "restricted:latest"
    - 'p: allowPrivilegeEscalation != false, unrestricted capabilities, runAsNonRoot != true, seccompProfile'
  5 create Deployment:
    answer: '201'
    warnings:
    - 'would violate PodSecurity "restricted:latest": allowPrivilegeEscalation != false (container "c" must set securityContext.allowPrivilegeEscalation=false), unrestricted capabilities (container "c" must set securityContext.capabilities.drop=["ALL"]), runAsNonRoot != true (pod or container "c" must set securityContext.runAsNonRoot=true), seccompProfile (pod or container "c" must set securityContext.seccompProfile.type to "RuntimeDefault" or "Localhost")'
  6 patch pod/p: '200'
  7 patch pod/p: '403 pods "p" is forbidden: violates PodSecurity "restricted:latest": allowPrivilegeEscalation != false (container "c" must set securityContext.allowPrivilegeEscalation=false), unrestricted capabilities (container "c" must set securityContext.capabilities.drop=["ALL"]), runAsNonRoot != true (pod or container "c" must set securityContext.runAsNonRoot=true), seccompProfile (pod or container "c" must set securityContext.seccompProfile.type to "RuntimeDefault" or "Localhost")'
