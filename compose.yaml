# `docker compose up` in a clone: the cluster of deploy/compose.yaml. Compose before 2.20 knows no `include`; there
# `docker compose -p balsa -f deploy/compose.yaml up` starts it too.
name: balsa
include:
  - path: [deploy/compose.yaml, deploy/compose.additions.yaml]
