#!/bin/sh
# A step of the Dockerfile: compiles /source into /balsa and /pause, reusing what an earlier build left in /cache.
set -eu
mkdir -p /cache/source
cd /cache/source
# Cargo compares times, and those of a build context say nothing about the cache. So only changed files are replaced, with the time of now.
find . ! -type d | while read -r file; do cmp -s "$file" "/source/$file" || rm "$file"; done
tar -C /source -c . | tar -x --touch --skip-old-files
export CARGO_TARGET_DIR="${CARGO_TARGET_DIR:-/cache/target}"
# The image's own compiler: for rust-toolchain.toml, rustup would download clippy and rustfmt, which the image lacks.
if command -v rustup >/dev/null; then
  RUSTUP_TOOLCHAIN=$(cd / && rustup default | cut -d ' ' -f 1)
  export RUSTUP_TOOLCHAIN
fi
# Unlike plain cargo, this limits the number of compilers by the available memory.
cargo balsa --version
newest() { find "$CARGO_TARGET_DIR" -path "$1" -type f -exec ls -t {} + | head -n 1; }
strip -o /balsa "$(newest '*/debug/balsa')"
cp "$(newest '*/out/pause')" /pause
