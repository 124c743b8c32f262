# Since v1.34 the baseline level refuses a host in probes and hooks, and lists those containers by name.
- {patch: "namespace/{{namespace}}", with: {metadata: {labels: {pod-security.kubernetes.io/enforce: baseline}}}}
- sleep: 1
- create: &pod
    kind: Pod
    spec:
      containers:
      - {name: web, livenessProbe: {tcpSocket: {host: b.example.com, port: 80}}}
      - {name: log, lifecycle: {preStop: {httpGet: {host: a.example.com, port: 80}}}}
  dryRun: true
- {patch: "namespace/{{namespace}}", with: {metadata: {labels: {pod-security.kubernetes.io/enforce-version: v1.33}}}}
- sleep: 1
- {create: *pod, dryRun: true}
--- # Recorded
kubernetes: v1.37.2
digest: b7688c56fcf6
outcomes:
  1 patch namespace/{{namespace}}: '200'
  3 create Pod: '403 pods "p" is forbidden: violates PodSecurity "baseline:latest": probe or lifecycle host (containers "log", "web" use probe or lifecycle hosts "a.example.com", "b.example.com")'
  4 patch namespace/{{namespace}}: '200'
  6 create Pod: '201'
