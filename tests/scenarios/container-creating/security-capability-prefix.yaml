# A capability is neither added nor dropped by a name that starts with CAP_.
- create:
    kind: Pod
    spec:
      restartPolicy: Never
      containers:
      - run: printf '%d\n' 0x$(awk '/^CapEff/ {print $2}' /proc/self/status)
        securityContext: {capabilities: {add: [CAP_NET_BIND_SERVICE], drop: [ALL]}}
      - run: printf '%d\n' 0x$(awk '/^CapEff/ {print $2}' /proc/self/status)
        securityContext: {capabilities: {drop: [CAP_CHOWN]}}
- {wait: pod/p, until: "status.phase == 'Succeeded' || status.phase == 'Failed'", seconds: 120}
- {logs: pod/p, container: c}
- {logs: pod/p, container: c2}
--- # Recorded
kubernetes: v1.37.2
digest: 5c776e0a63b0
outcomes:
  1 create Pod: '201'
  2 wait pod/p: reached
  3 logs pod/p:
  - '0'
  4 logs pod/p:
  - '2818844155'
