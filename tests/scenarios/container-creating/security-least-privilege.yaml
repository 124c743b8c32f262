# A read-only root also covers resolv.conf and hostname, but not hosts, /dev/shm or the termination log.
- create:
    kind: Pod
    spec:
      restartPolicy: Never
      containers:
      - run: |
          for path in /tmp/new /etc/resolv.conf /etc/hostname /etc/hosts /dev/shm/new /dev/termination-log; do
            touch $path 2>/dev/null && echo $path is writable || echo $path is read-only
          done
          grep -E '^(NoNewPrivs|Seccomp):' /proc/self/status
        securityContext: {readOnlyRootFilesystem: true, allowPrivilegeEscalation: false, seccompProfile: {type: RuntimeDefault}}
- {wait: pod/p, until: Succeeded}
- logs: pod/p
--- # Recorded
kubernetes: v1.37.2
digest: 077b67e09477
outcomes:
  1 create Pod: '201'
  2 wait pod/p: reached
  3 logs pod/p:
  - /tmp/new is read-only
  - /etc/resolv.conf is read-only
  - /etc/hostname is read-only
  - /etc/hosts is writable
  - /dev/shm/new is writable
  - /dev/termination-log is writable
  - "NoNewPrivs:\t1"
  - "Seccomp:\t2"
