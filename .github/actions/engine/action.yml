# For Balsa's own workflows.
name: Start a Docker Engine that the tests may kill
description: Some tests kill the engine named in BALSA_TEST_ENGINE, and skip without one

runs:
  using: composite
  steps:
    # Under systemd `balsa up` would only start the service again and write no such file, so the engine is started here as
    # `up` starts it without systemd.
    - shell: bash
      run: |
        sudo systemctl stop docker.socket docker.service containerd.service
        sudo rm -f /run/containerd/containerd.sock
        mkdir -p .balsa
        sudo setsid --fork sh -c 'echo $$ >.balsa/dockerd.pid; exec dockerd --live-restore </dev/null >.balsa/dockerd.log 2>&1'
        timeout 60 sh -c 'until sudo docker info >/dev/null 2>&1; do sleep 1; done'
        echo "BALSA_TEST_ENGINE=$PWD/.balsa/dockerd.pid" >>"$GITHUB_ENV"
