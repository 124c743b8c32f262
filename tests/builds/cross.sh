# The toolchains for other systems, for scripts that have set $root to the checkout.
cache=$(realpath -m "${BALSA_PORTS:-$HOME/.cache/balsa/ports}")
# conda-forge has no standard library for macOS of the project's own version, so these builds need --ignore-rust-version.
rust=1.96.0
mkdir -p "$cache"
export CARGO_TARGET_DIR=$cache/target CARGO_PROFILE_DEV_OPT_LEVEL=0 CARGO_INCREMENTAL=0
# `cargo balsa` leaves these. They would select its own cargo, and make build scripts run again.
unset CARGO "${!CARGO_PKG_@}" "${!CARGO_MANIFEST_@}"

fail() { echo "FAILED: $*" >&2; exit 1; }
need() { for tool; do command -v "$tool" >/dev/null || fail "$tool is not installed; see the head of $0"; done; }

# conda FOLDER ARGUMENTS...
conda() {
    local program
    [ -e "$cache/$1/.complete" ] && return
    program=$(type -P micromamba || type -P conda || type -P "${CONDA:-}/bin/conda") || fail "neither micromamba nor conda is installed"
    rm -rf "${cache:?}/$1"
    "$program" create -y -q -p "$cache/$1" --override-channels -c conda-forge "${@:2}"
    touch "$cache/$1/.complete"
}

python_tools() {
    [ -x "$cache/python/bin/maturin" ] && return
    python3 -m venv "$cache/python"
    "$cache/python/bin/pip" install -q maturin ziglang cargo-zigbuild
}

# cross COMMAND...
cross() {
    conda rust "rust=$rust" "rust-src=$rust" "rust-std-aarch64-apple-darwin=$rust"
    (cd "$root" && PATH=$cache/rust/bin:$cache/python/bin:$PATH "$@")
}
