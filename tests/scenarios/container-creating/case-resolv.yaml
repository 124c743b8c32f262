# An init container's change of /etc/resolv.conf stays, and its change of /etc/hosts is lost at the next start.
- create:
    kind: Pod
    spec:
      restartPolicy: Never
      initContainers: [{run: "echo '# edited' | tee -a /etc/resolv.conf /etc/hosts"}]
      containers: [{run: "grep -c '# edited' /etc/resolv.conf /etc/hosts"}]
- {wait: pod/p, until: Succeeded}
- logs: pod/p
--- # Recorded
kubernetes: v1.37.2
digest: 398484d28076
outcomes:
  1 create Pod: '201'
  2 wait pod/p: reached
  3 logs pod/p:
  - /etc/resolv.conf:1
  - /etc/hosts:0
