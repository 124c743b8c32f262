# Runs `cargo balsa test all`, one group per runner. Checked with actionlint; it has not run on a forge.
name: All tests

on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:
  workflow_call:

permissions:
  contents: read

defaults:
  run:
    shell: bash

jobs:
  test:
    strategy:
      fail-fast: false
      matrix:
        # The tidy test compares this list with tests/src/catalog.rs.
        part:
          - quick
          - lint
          - unit
          - ignored
          - doc
          - e2e
          - java
          - chaos
          - extremes
          - page
          - pressure
          - dual-stack
          - etcd
          - released
          - lifecycle
          - repair
          - shapes
          - sim
          - sim-long
          - rehearsal
          - snapshots
          - elsewhere
          - applications
          - verdicts
          - situations
          - tutorial
          - recipes
          - software
          - sequences
          - scenarios
          - conformance
          - gateway
          - peers
          - planted
          - mutants
          - ports
          - macos
          - client
          - compose-build
          - install
          - small-memory
          - machine
          - machines-long
          - podman
          - podman-conformance
          - rootless
          - plain-user
          - arm64
    runs-on: ubuntu-24.04
    timeout-minutes: 360
    env:
      PART: ${{ matrix.part }}
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false

      - uses: ./.github/actions/prepare

      - name: Install what this group needs
        run: |
          install() { sudo apt-get install -y --no-install-recommends "$@"; }
          case $PART in
            applications) install redis-server etcd-server ;;
            verdicts) install etcd-server ;;
            snapshots) install python3-pytest ;;
            software) install redis-server etcd-server etcd-client postgresql ;;
            compose-build | machine | machines-long | plain-user | rootless) install debootstrap debian-archive-keyring ;;
            podman | podman-conformance)
              install aardvark-dns uidmap busybox-static
              # The runner's own Podman is of version 4, and AppArmor gives user namespaces only to that one.
              sudo "$CONDA/bin/conda" create --yes --quiet --override-channels --channel conda-forge --prefix /opt/podman podman=5
              sudo sysctl kernel.apparmor_restrict_unprivileged_userns=0
              echo /opt/podman/bin >>"$GITHUB_PATH"
              ;;
            ports) install wine wine64 gcc-mingw-w64-x86-64-win32 ;;
            ignored)
              git clone --depth 1 --branch v1.17.0 https://github.com/kubernetes-csi/csi-driver-host-path "$RUNNER_TEMP/csi"
              go -C "$RUNNER_TEMP/csi" build -o hostpathplugin ./cmd/hostpathplugin
              echo "BALSA_TEST_CSI_HOSTPATH=$RUNNER_TEMP/csi/hostpathplugin" >>"$GITHUB_ENV"
              # The previous release, for the store's group of two versions.
              cargo install --locked --debug --root "$RUNNER_TEMP/old" --git "$GITHUB_SERVER_URL/$GITHUB_REPOSITORY" \
                --rev a0d7239dfb5e7e12519aebaa6cddac063f887ddb balsa
              echo "BALSA_TEST_OLD_PROGRAM=$RUNNER_TEMP/old/bin/balsa" >>"$GITHUB_ENV"
              ;;
          esac

      - name: Install micromamba, Tilt, ko, Helm and Argo CD
        if: matrix.part == 'recipes' || matrix.part == 'ports' || matrix.part == 'macos' || matrix.part == 'software'
        run: |
          "$CONDA/bin/conda" create --yes --quiet --override-channels --channel conda-forge --prefix "$RUNNER_TEMP/conda" micromamba tilt ko kubernetes-helm argocd-cli
          echo "$RUNNER_TEMP/conda/bin" >>"$GITHUB_PATH"

      - name: Install NATS, MongoDB and Patroni
        if: matrix.part == 'software'
        run: |
          tools=$RUNNER_TEMP/databases
          CGO_ENABLED=0 GOBIN="$tools/bin" go install github.com/nats-io/nats-server/v2@v2.12.1
          micromamba create --yes --quiet --channel conda-forge --prefix "$tools/mongodb" mongodb=8.3
          /usr/bin/python3 -m pip install --target "$tools/patroni" 'patroni==4.1.*' psycopg2-binary pymongo
          printf '%s\n' "$tools/bin" "$tools/mongodb/bin" "$tools/patroni/bin" >>"$GITHUB_PATH"

      - name: Start a Docker Engine that the tests may kill
        # A chaos test kills the engine named in BALSA_TEST_ENGINE. Under systemd `balsa up` would only start the service
        # again and write no such file, so the engine is started here as `up` starts it without systemd.
        run: |
          sudo systemctl stop docker.socket docker.service containerd.service
          sudo rm -f /run/containerd/containerd.sock
          mkdir -p .balsa
          sudo setsid --fork sh -c 'echo $$ >.balsa/dockerd.pid; exec dockerd --live-restore </dev/null >.balsa/dockerd.log 2>&1'
          timeout 60 sh -c 'until sudo docker info >/dev/null 2>&1; do sleep 1; done'

      - name: Test
        # As root, for the tests that need network namespaces, nftables and mounts.
        run: |
          as_root() { sudo --preserve-env=HOME,BALSA_TEST_CSI_HOSTPATH,BALSA_TEST_OLD_PROGRAM env PATH="$PATH" BALSA_TEST_ENGINE="$PWD/.balsa/dockerd.pid" "$@"; }
          # The tests of the Docker runtime use the images that a cluster leaves.
          if [ "$PART" = unit ]; then as_root sh -c 'cargo balsa up && cargo balsa down'; fi
          as_root cargo balsa test all --part "$PART"

      - name: Make the logs readable
        if: failure()
        run: if [ -d .balsa ]; then sudo chown -R "$(id -u):$(id -g)" .balsa; fi

      - name: Upload the logs
        if: failure()
        uses: actions/upload-artifact@v7
        with:
          name: all-logs-${{ matrix.part }}-${{ github.run_attempt }}
          path: |
            .balsa/test/logs
            .balsa/dockerd.log
            target/conformance
          include-hidden-files: true
          retention-days: 14
