# The baseline level refuses ways to the host, by the rules of the version that the namespace names.
- patch: "namespace/{{namespace}}"
  with: {metadata: {labels: {pod-security.kubernetes.io/enforce: baseline}}}
- sleep: 1
- create:
    kind: Pod
    metadata: {name: plain}
    spec:
      containers: [{}]
  dryRun: true
- create:
    kind: Pod
    metadata: {name: host}
    spec:
      hostPID: true
      volumes: [{name: v, hostPath: {path: /tmp}}]
      containers: [{ports: [{containerPort: 80, hostPort: 8080}]}]
  dryRun: true
- create:
    kind: Pod
    metadata: {name: powers}
    spec:
      initContainers: [{securityContext: {privileged: true}}]
      containers: [{securityContext: {capabilities: {add: [SYS_TIME, CHOWN, NET_ADMIN]}}}]
  dryRun: true
- create:
    kind: Pod
    metadata: {name: sysctl}
    spec:
      securityContext: {sysctls: [{name: kernel.msgmax, value: "1"}], seccompProfile: {type: Unconfined}}
      containers: [{}]
  dryRun: true
- create:
    kind: Pod
    metadata: {name: probe}
    spec:
      containers: [{readinessProbe: {tcpSocket: {host: 127.0.0.1, port: 80}}}]
  dryRun: true
- patch: "namespace/{{namespace}}"
  with: {metadata: {labels: {pod-security.kubernetes.io/enforce-version: v1.33}}}
- sleep: 1
- create:
    kind: Pod
    metadata: {name: probe}
    spec:
      containers: [{readinessProbe: {tcpSocket: {host: 127.0.0.1, port: 80}}}]
  dryRun: true
--- # Recorded
kubernetes: v1.37.2
digest: 07297f6397b7
outcomes:
  1 patch namespace/{{namespace}}: '200'
  3 create Pod: '201'
  4 create Pod: '403 pods "host" is forbidden: violates PodSecurity "baseline:latest": host namespaces (hostPID=true), hostPath volumes (volume "v"), hostPort (container "c" uses hostPort 8080)'
  5 create Pod: '403 pods "powers" is forbidden: violates PodSecurity "baseline:latest": non-default capabilities (container "c" must not include "NET_ADMIN", "SYS_TIME" in securityContext.capabilities.add), privileged (container "i" must not set securityContext.privileged=true)'
  6 create Pod: '403 pods "sysctl" is forbidden: violates PodSecurity "baseline:latest": seccompProfile (pod must not set securityContext.seccompProfile.type to "Unconfined"), forbidden sysctls (kernel.msgmax)'
  7 create Pod: '403 pods "probe" is forbidden: violates PodSecurity "baseline:latest": probe or lifecycle host (container "c" uses probe or lifecycle host "127.0.0.1")'
  8 patch namespace/{{namespace}}: '200'
  10 create Pod: '201'
