# The class system-cluster-critical does not protect a pod without requests from the OOM killer.
- create:
    kind: Pod
    spec:
      restartPolicy: Never
      priorityClassName: system-cluster-critical
      containers: [{run: cat /proc/self/oom_score_adj}]
- {wait: pod/p, until: Succeeded}
- logs: pod/p
--- # Recorded
kubernetes: v1.37.2
digest: 858677e33cc0
outcomes:
  1 create Pod: '201'
  2 wait pod/p: reached
  3 logs pod/p:
  - '1000'
