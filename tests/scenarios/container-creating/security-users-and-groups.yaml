# A container's user wins over the pod's, takes its group and home from the image if it is known there, and gets the pod's groups.
- create:
    kind: Pod
    spec:
      restartPolicy: Never
      securityContext: {runAsUser: 1000, fsGroup: 2000, supplementalGroups: [4000, 3000]}
      containers:
      - run: echo $(id -u):$(id -g) $HOME; id -G | tr ' ' '\n' | sort -nu
      - run: echo $(id -u):$(id -g) $HOME; id -G | tr ' ' '\n' | sort -nu
        securityContext: {runAsUser: 65534}
- {wait: pod/p, until: Succeeded}
- {logs: pod/p, container: c}
- {logs: pod/p, container: c2}
--- # Recorded
kubernetes: v1.37.2
digest: dffaf9ca3a83
outcomes:
  1 create Pod: '201'
  2 wait pod/p: reached
  3 logs pod/p:
  - 1000:0 /
  - '0'
  - '2000'
  - '3000'
  - '4000'
  4 logs pod/p:
  - 65534:65534 /
  - '2000'
  - '3000'
  - '4000'
  - '65534'
