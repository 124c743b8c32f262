# An exec probe succeeds when its command has, although a child keeps its output open beyond the timeout.
- create:
    kind: Pod
    spec:
      containers:
      - readinessProbe: {exec: {command: [sh, -c, 'sleep 8 & exit 0']}, timeoutSeconds: 1, periodSeconds: 10}
- {wait: pod/p, until: Ready}
--- # Recorded
kubernetes: v1.37.2
digest: f7b8b3a926ca
outcomes:
  1 create Pod: '201'
  2 wait pod/p: reached
