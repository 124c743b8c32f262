# Safe sysctls are set for the pod, written with dots or slashes, those of 1.37 included.
- create:
    kind: Pod
    spec:
      restartPolicy: Never
      securityContext:
        sysctls:
        - {name: kernel.shm_rmid_forced, value: "1"}
        - {name: net/ipv4/ip_unprivileged_port_start, value: "500"}
        - {name: net.ipv4.tcp_slow_start_after_idle, value: "0"}
        - {name: net.ipv4.tcp_notsent_lowat, value: "16384"}
      containers:
      - run: |
          cd /proc/sys
          grep '' kernel/shm_rmid_forced net/ipv4/ip_unprivileged_port_start net/ipv4/tcp_slow_start_after_idle net/ipv4/tcp_notsent_lowat
- {wait: pod/p, until: Succeeded}
- logs: pod/p
--- # Recorded
kubernetes: v1.37.2
digest: c748936f1e2a
outcomes:
  1 create Pod: '201'
  2 wait pod/p: reached
  3 logs pod/p:
  - kernel/shm_rmid_forced:1
  - net/ipv4/ip_unprivileged_port_start:500
  - net/ipv4/tcp_slow_start_after_idle:0
  - net/ipv4/tcp_notsent_lowat:16384
