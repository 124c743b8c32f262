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
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false

      - uses: ./.github/actions/prepare

      - name: Cache RocksDB, busybox, tools and compiled dependencies
        uses: actions/cache@v5
        with:
          path: |
            ~/.cache/balsa
            ~/.cargo/registry
          key: test-${{ runner.arch }}-${{ hashFiles('rust-toolchain.toml', 'Cargo.toml', 'Cargo.lock', 'tests/*/Cargo.lock', 'deploy/busybox.sh', 'tests/needs', 'xtask/start/src/rocksdb.rs') }}

      - uses: ./.github/actions/engine

      - name: Test
        # As root, for the tests that need network namespaces, nftables and mounts. `.ci/run` builds in the folder made here.
        run: |
          mkdir -p ~/.cache/balsa/target
          sudo --preserve-env=HOME,CONDA,BALSA_TEST_ENGINE env PATH="$PATH" bash .ci/run

      - name: Prepare the cache
        # Balsa's own crates are compiled again in every run, and their test programs are large.
        run: |
          sudo chown -R "$(id -u):$(id -g)" ~/.cache ~/.cargo "$(go env GOMODCACHE)"
          find ~/.cache/balsa/target -type f -path '*/debug/deps/*' \( -name '*balsa*' -o ! -name '*.*' \) -delete

      - name: Make the logs readable
        if: failure()
        run: if [ -d .balsa ]; then sudo chown -R "$(id -u):$(id -g)" .balsa; fi

      - name: Upload the results and logs
        if: failure()
        uses: actions/upload-artifact@v7
        with:
          name: test-logs-${{ github.run_attempt }}
          path: |
            .balsa/results
            .balsa/test/logs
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

      - name: Install the Rust of rust-toolchain.toml
        run: rustup toolchain install --no-self-update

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
