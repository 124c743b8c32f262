# For Balsa's own workflows.
name: Prepare the runner
description: Disk space, packages, Rust and Go for Balsa's tests

runs:
  using: composite
  steps:
    - name: Free disk space
      # A hosted runner promises only 14 GB, and nodes evict pods when the disk is full.
      shell: bash
      run: |
        sudo rm -rf /usr/local/lib/android /usr/share/dotnet /usr/local/.ghcup /usr/share/swift /opt/hostedtoolcache/CodeQL
        df -h .

    - name: Install packages
      # For the build, a cluster and `quick`, which installs nothing. tests/needs provides for the other groups.
      shell: bash
      run: |
        sudo apt-get update
        sudo apt-get install -y --no-install-recommends g++ libclang-dev containernetworking-plugins nftables fuse3 iproute2 openssl

    - name: Install the Rust of rust-toolchain.toml
      shell: bash
      run: |
        rustup toolchain install --no-self-update
        rustup component add clippy rustfmt

    - uses: actions/setup-go@v6
      with:
        go-version-file: tests/kubernetes-client-go/go.mod
        cache-dependency-path: tests/*/go.sum

    - uses: actions/setup-node@v6
      with:
        node-version-file: addons/web/page/package.json
