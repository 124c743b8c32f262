# Names of capabilities have no case, unknown ones are ignored, and one that is both added and dropped is dropped.
- create:
    kind: Pod
    spec:
      restartPolicy: Never
      containers:
      - run: printf '%d\n' 0x$(awk '/^CapEff/ {print $2}' /proc/self/status)
        securityContext: {capabilities: {add: [net_bind_service, NO_SUCH_THING, NET_RAW], drop: [all, NET_RAW]}}
      - run: printf '%d\n' 0x$(awk '/^CapEff/ {print $2}' /proc/self/status)
        securityContext: {capabilities: {add: [NET_ADMIN], drop: [CHOWN]}}
- {wait: pod/p, until: Succeeded}
- {logs: pod/p, container: c}
- {logs: pod/p, container: c2}
--- # Recorded
kubernetes: v1.37.2
digest: 0fb375f24140
outcomes:
  1 create Pod: '201'
  2 wait pod/p: reached
  3 logs pod/p:
  - '1024'
  4 logs pod/p:
  - '2818848250'
