# See docs/guides/CI.md. start.sh was tested with a stub package; the action has not run on a forge.
name: Start Balsa
description: Install Balsa, start a Kubernetes cluster, and point kubectl at it

inputs:
  version:
    description: A release such as 0.1.0, or latest. The default is the action's own tag if that is a version, else latest.
  package:
    description: Path of a Balsa .tar.gz or .deb to use instead of a release
  repository:
    description: OWNER/REPOSITORY to download the release from. The default is the action's own repository.
  nodes:
    description: Number of nodes. The default is that of `balsa up`, 3.
  flags:
    description: More flags for `balsa up`, separated by spaces or line breaks. Quotes are not interpreted.

runs:
  using: composite
  steps:
    - shell: bash
      env:
        INPUT_VERSION: ${{ inputs.version }}
        INPUT_PACKAGE: ${{ inputs.package }}
        INPUT_REPOSITORY: ${{ inputs.repository || github.action_repository || github.repository }}
        INPUT_NODES: ${{ inputs.nodes }}
        INPUT_FLAGS: ${{ inputs.flags }}
        ACTION_REF: ${{ github.action_ref }}
      run: bash "$GITHUB_ACTION_PATH/start.sh"
