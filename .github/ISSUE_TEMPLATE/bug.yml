name: Bug report
description: Something does not work as documented, or differs from Kubernetes
labels: [bug]
body:
  - type: markdown
    attributes:
      value: |
        `docs/guides/TROUBLESHOOTING.md` lists known errors, and `docs/CONFORMANCE.md` the known differences from Kubernetes.
        Report a vulnerability privately, as `SECURITY.md` describes.
  - type: textarea
    id: problem
    attributes:
      label: What happened?
      description: The commands and manifests that show it, their output, and what you expected.
    validations:
      required: true
  - type: input
    id: version
    attributes:
      label: Output of `balsa --version`
      description: In a checkout, add the commit.
    validations:
      required: true
  - type: input
    id: system
    attributes:
      label: Distribution, architecture and Docker version
      placeholder: Debian 13, amd64, Docker 26.1
    validations:
      required: true
  - type: textarea
    id: status
    attributes:
      label: Output of `balsa status`
      description: Leave it empty if the bug needs no cluster.
      render: text
  - type: textarea
    id: logs
    attributes:
      label: Archive from `balsa logs`
      description: >-
        Run `balsa logs --output balsa-logs.tar.gz` before `balsa down`, and drop the file here. It leaves out keys and Secrets,
        but logs can name your objects and paths. Look through it first: anyone who can read the issue can download it.
