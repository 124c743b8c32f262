# Runs `cargo balsa test all` and `slow`, one group or shard per runner. Checked with actionlint; it has not run on a forge.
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
        # A test of xtask compares this list with xtask/src/test/catalog.rs.
        test:
          - all --part quick
          - all --part lint
          - all --part unit
          - all --part ignored
          - all --part doc
          - all --part e2e
          - all --part java
          - all --part chaos
          - all --part extremes
          - all --part page
          - all --part pressure
          - all --part dual-stack
          - all --part etcd
          - all --part released
          - all --part lifecycle
          - all --part repair
          - all --part access
          - all --part upgrade
          - all --part shapes
          - all --part sim
          - all --part sim-long
          - all --part rehearsal
          - all --part snapshots
          - all --part elsewhere
          - all --part applications
          - all --part verdicts
          - all --part operators
          - all --part situations
          - all --part tutorial
          - all --part recipes
          - all --part software
          - all --part sequences
          - all --part scenarios
          - all --part conformance
          - all --part gateway
          - all --part peers
          - all --part podman
          - slow --part ignored
          - slow --part sim-long --shard 1/4
          - slow --part sim-long --shard 2/4
          - slow --part sim-long --shard 3/4
          - slow --part sim-long --shard 4/4
          - slow --part software --shard 1/3
          - slow --part software --shard 2/3
          - slow --part software --shard 3/3
          - slow --part sequences
          - slow --part planted
          - slow --part mutants
          - slow --part ports
          - slow --part macos
          - slow --part client
          - slow --part compose-build
          - slow --part install
          - slow --part small-memory
          - slow --part machine
          - slow --part machines-long
          - slow --part podman-conformance
          - slow --part rootless
          - slow --part plain-user
          - slow --part arm64
    runs-on: ubuntu-24.04
    timeout-minutes: 360
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false

      - uses: ./.github/actions/prepare

      - name: Allow user namespaces
        # AppArmor gives them only to the runner's own Podman, which is too old.
        if: contains(matrix.test, 'podman')
        run: sudo sysctl kernel.apparmor_restrict_unprivileged_userns=0

      - uses: ./.github/actions/engine

      - name: Test
        # As root, for the tests that need network namespaces, nftables and mounts, and for the packages of tests/needs.
        run: sudo --preserve-env=HOME,CONDA,BALSA_TEST_ENGINE env PATH="$PATH" cargo balsa test ${{ matrix.test }}

      - name: Make the logs readable
        if: failure()
        run: if [ -d .balsa ]; then sudo chown -R "$(id -u):$(id -g)" .balsa; fi

      - name: Upload the results and logs
        if: failure()
        uses: actions/upload-artifact@v7
        with:
          # A name may not contain the slash of a shard.
          name: all-logs-${{ strategy.job-index }}-${{ github.run_attempt }}
          path: |
            .balsa/results
            .balsa/test/logs
            .balsa/dockerd.log
            target/conformance
          include-hidden-files: true
          retention-days: 14
