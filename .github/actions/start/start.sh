#!/usr/bin/env bash
# Installs Balsa into the runner's temporary folder and starts a cluster. action.yml describes the inputs.
set -euo pipefail

readonly VERSION_PATTERN='[0-9]+\.[0-9]+\.[0-9]+(-[0-9A-Za-z.-]+)?'

fail() {
  echo "::error::$*" >&2
  exit 1
}

# Downloads a release's tarball to $package and verifies it.
download() {
  local version=${INPUT_VERSION:-} releases=$GITHUB_SERVER_URL/$INPUT_REPOSITORY/releases assets arch line name
  case $(uname -m) in
    x86_64) arch=amd64 ;;
    aarch64) arch=arm64 ;;
    *) fail "Balsa has no package for $(uname -m)" ;;
  esac
  if [[ -z $version && ${ACTION_REF:-} =~ ^v$VERSION_PATTERN$ ]]; then version=$ACTION_REF; fi
  if [[ ${version:-latest} == latest ]]; then
    assets=$releases/latest/download
  elif [[ $version =~ ^v?$VERSION_PATTERN$ ]]; then
    assets=$releases/download/v${version#v}
  else
    fail "version must be latest or a release such as 0.1.0"
  fi

  fetch "$assets" SHA256SUMS
  line=$(grep -E -m 1 "^[0-9a-f]{64}  balsa-$VERSION_PATTERN-linux-$arch\.tar\.gz$" "$work/SHA256SUMS") ||
    fail "$assets/SHA256SUMS names no tarball for $arch"
  name=${line##* }
  fetch "$assets" "$name"
  (cd "$work" && sha256sum --check --quiet <<<"$line") || fail "$name does not match its checksum"
  package=$work/$name
}

fetch() {
  curl --fail --silent --show-error --location --retry 3 --output "$work/$2" "$1/$2" ||
    fail "cannot download $1/$2. Without a public release, use the input 'package'"
}

# Copies the program from $package to $home/bin.
unpack() {
  local programs
  mkdir "$work/files"
  case $package in
    *.tar.gz) tar -xzf - -C "$work/files" <"$package" || fail "cannot unpack $package" ;;
    *.deb) dpkg-deb --extract -- "$package" "$work/files" || fail "cannot unpack $package" ;;
    *) fail "package must be a .tar.gz or a .deb: $package" ;;
  esac
  shopt -s nullglob
  programs=("$work"/files/balsa-*/balsa "$work"/files/usr/*/balsa)
  [[ -f ${programs[0]:-} ]] || fail "$package holds no program named balsa"
  install -D "${programs[0]}" "$home/bin/balsa"
}

[[ $(uname -s) == Linux ]] || fail "Balsa needs a Linux runner"

# `read` fails at the end of its input, which is where it has to stop.
read -r -d '' -a flags <<<"${INPUT_FLAGS:-}" || true
[[ " ${flags[*]} " != *" --no-merge "* ]] || fail "remove --no-merge from flags: the action uses a kubeconfig of its own"
if [[ -n ${INPUT_NODES:-} ]]; then flags+=("--nodes=$INPUT_NODES"); fi

home=$RUNNER_TEMP/balsa
work=$(mktemp -d -p "$RUNNER_TEMP")
trap 'rm -rf "$work"' EXIT

package=${INPUT_PACKAGE:-}
if [[ -z $package ]]; then
  download
elif [[ -n ${INPUT_VERSION:-} ]]; then
  fail "give version or package, not both"
elif [[ ! -f $package ]]; then
  fail "package is not a file: $package"
fi
unpack

# Before `up`, so that a later step can run `balsa logs` if it fails. `up` adds its context to this kubeconfig.
export KUBECONFIG=$home/kubeconfig
echo "$home/bin" >>"$GITHUB_PATH"
echo "KUBECONFIG=$KUBECONFIG" >>"$GITHUB_ENV"

"$home/bin/balsa" --version
"$home/bin/balsa" up "${flags[@]}"
