# Runs `.ci/run` and cargo-deny. Checked with actionlint; it has not run on a forge.
name: CI

on:
  push:
    branches: ["**"] # Tags are tested by release.yml, which calls this workflow.
  pull_request:
  workflow_call:

permissions:
  contents: read

concurrency:
  group: ci-${{ github.ref }}
  cancel-in-progress: true

defaults:
  run:
    shell: bash

jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 120 # A cold run takes about 45 minutes on two cores.
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false

      - name: Free disk space
        # A hosted runner promises only 14 GB, and nodes evict pods when the disk is full.
        run: |
          sudo rm -rf /usr/local/lib/android /usr/share/dotnet /usr/local/.ghcup /usr/share/swift /opt/hostedtoolcache/CodeQL
          df -h .

      - name: Install packages
        # The second line is for tests. One that lacks a requirement is skipped, which fails the run.
        run: |
          sudo apt-get update
          sudo apt-get install -y --no-install-recommends g++ libclang-dev containernetworking-plugins nftables \
            fuse3 iproute2 openssl python3-pip python3-venv

      - name: Install the oldest supported Rust
        run: |
          rust=$(python3 -c 'import tomllib; print(tomllib.load(open("Cargo.toml", "rb"))["workspace"]["package"]["rust-version"])')
          rustup toolchain install "$rust" --profile minimal --component clippy,rustfmt --no-self-update
          rustup default "$rust"

      - uses: actions/setup-go@v6
        with:
          go-version-file: tests/kubernetes-client-go/go.mod
          cache-dependency-path: tests/*/go.sum

      - name: Cache RocksDB, busybox and compiled dependencies
        uses: actions/cache@v5
        with:
          path: |
            ~/.cache/balsa
            ~/.cargo/registry
          key: test-${{ runner.arch }}-${{ hashFiles('Cargo.toml', 'Cargo.lock', 'tests/*/Cargo.lock', 'deploy/busybox.sh', 'xtask/start/src/rocksdb.rs') }}

      - name: Start a Docker Engine that the tests may kill
        # A chaos test kills the engine named in .balsa/dockerd.pid. Under systemd `balsa up` would only start the service
        # again and write no such file, so the engine is started here as `up` starts it without systemd.
        run: |
          sudo systemctl stop docker.socket docker.service containerd.service
          sudo rm -f /run/containerd/containerd.sock
          mkdir -p .balsa
          sudo setsid --fork sh -c 'echo $$ >.balsa/dockerd.pid; exec dockerd --live-restore </dev/null >.balsa/dockerd.log 2>&1'
          timeout 60 sh -c 'until sudo docker info >/dev/null 2>&1; do sleep 1; done'

      - name: Test
        # As root, for the tests that need network namespaces, nftables and mounts. `.ci/run` builds in the folder made here.
        run: |
          mkdir -p ~/.cache/balsa/target
          sudo env HOME="$HOME" PATH="$PATH" bash .ci/run

      - name: Prepare the cache
        # Balsa's own crates are compiled again in every run, and their test programs are large.
        run: |
          sudo chown -R "$(id -u):$(id -g)" ~/.cache ~/.cargo "$(go env GOMODCACHE)"
          find ~/.cache/balsa/target -type f -path '*/debug/deps/*' \( -name '*balsa*' -o ! -name '*.*' \) -delete

      - name: Make the logs readable
        if: failure()
        run: if [ -d .balsa ]; then sudo chown -R "$(id -u):$(id -g)" .balsa; fi

      - name: Upload the logs
        if: failure()
        uses: actions/upload-artifact@v7
        with:
          name: test-logs-${{ github.run_attempt }}
          path: |
            .balsa/test/logs
            .balsa/dockerd.log
          include-hidden-files: true
          retention-days: 14

  deny:
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    env:
      DENY_VERSION: 0.19.0
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false

      - name: Install the oldest supported Rust
        run: |
          rust=$(python3 -c 'import tomllib; print(tomllib.load(open("Cargo.toml", "rb"))["workspace"]["package"]["rust-version"])')
          rustup toolchain install "$rust" --profile minimal --no-self-update
          rustup default "$rust"

      - name: Cache cargo-deny
        id: cache
        uses: actions/cache@v5
        with:
          path: ~/.cargo/bin/cargo-deny
          key: cargo-deny-${{ runner.arch }}-${{ env.DENY_VERSION }}

      - name: Install cargo-deny
        if: steps.cache.outputs.cache-hit != 'true'
        # Outside the checkout, whose cargo settings link statically.
        working-directory: ${{ runner.temp }}
        run: cargo install --locked cargo-deny --version "$DENY_VERSION"

      - run: cargo deny --locked check licenses bans sources

      # Reported, not enforced: RUSTSEC-2023-0071 has no fix (see SECURITY.md).
      - run: cargo deny --locked check advisories
        continue-on-error: true
