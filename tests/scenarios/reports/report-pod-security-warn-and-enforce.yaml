# With enforce at baseline and warn at restricted, a Deployment gets only the warning about restricted, while its pods are refused for baseline.
# Report: https://github.com/kubernetes/kubernetes/issues/125507
- patch: "namespace/{{namespace}}"
  with:
    metadata:
      labels:
        pod-security.kubernetes.io/enforce: baseline
        pod-security.kubernetes.io/enforce-version: v1.30
        pod-security.kubernetes.io/warn: restricted
        pod-security.kubernetes.io/warn-version: v1.30
- sleep: 3
- create: {kind: Deployment, spec: {template: {spec: {schedulerName: none, hostNetwork: true}}}}
- {wait: deployment/x, until: ReplicaFailure}
- show: deployment/x
  fields: "status.conditions[?type == 'ReplicaFailure'].{reason: reason, baseline: contains(message, 'baseline:v1.30'), restricted: contains(message, 'restricted')}"
- {wait: pods, until: "length(@) == `0`"}
- {create: {kind: Pod, spec: {hostNetwork: true, containers: [{}]}}, dryRun: true}
- {create: {kind: Pod, spec: {containers: [{}]}}, dryRun: true}
--- # Recorded
kubernetes: v1.37.2
digest: f2167d7fe8a5
outcomes:
  1 patch namespace/{{namespace}}: '200'
  3 create Deployment:
    answer: '201'
    warnings:
    - 'would violate PodSecurity "restricted:v1.30": host namespaces (hostNetwork=true), allowPrivilegeEscalation != false (container "c" must set securityContext.allowPrivilegeEscalation=false), unrestricted capabilities (container "c" must set securityContext.capabilities.drop=["ALL"]), runAsNonRoot != true (pod or container "c" must set securityContext.runAsNonRoot=true), seccompProfile (pod or container "c" must set securityContext.seccompProfile.type to "RuntimeDefault" or "Localhost")'
  4 wait deployment/x: reached
  5 show deployment/x:
  - baseline: true
    reason: FailedCreate
    restricted: false
  6 wait pods: reached
  7 create Pod: '403 pods "p" is forbidden: violates PodSecurity "baseline:v1.30": host namespaces (hostNetwork=true)'
  8 create Pod:
    answer: '201'
    warnings:
    - 'would violate PodSecurity "restricted:v1.30": allowPrivilegeEscalation != false (container "c" must set securityContext.allowPrivilegeEscalation=false), unrestricted capabilities (container "c" must set securityContext.capabilities.drop=["ALL"]), runAsNonRoot != true (pod or container "c" must set securityContext.runAsNonRoot=true), seccompProfile (pod or container "c" must set securityContext.seccompProfile.type to "RuntimeDefault" or "Localhost")'
