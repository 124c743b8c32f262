#!/bin/sh
# A step of the Dockerfile: if target/package has a package that was built from the sources in the current folder, this writes the
# files of its images to FOLDER/program and FOLDER/parts. Otherwise FOLDER/parts stays empty, and the later steps compile.
#
#   unpack.sh FOLDER
set -eu
folder=$1
mkdir -p "$folder/program" "$folder/parts"
case $(uname -m) in
  x86_64) processor=amd64 ;;
  aarch64) processor=arm64 ;;
  *) processor=$(uname -m) ;;
esac
work=$(mktemp -d)
trap 'rm -r "$work"' EXIT

for package in target/package/balsa-*-linux-"$processor".tar.gz; do
  [ -e "$package" ] || continue
  rm -rf "${work:?}"/*
  if ! tar -xzf "$package" -C "$work" --strip-components=1; then
    echo "$package is damaged: delete it, or get it again" >&2
    exit 1
  elif [ ! -s "$work/SOURCES" ]; then
    echo "Leaving out $package: it does not list its sources."
  elif ! sha256sum --check --quiet "$work/SOURCES" >"$work/changed" 2>/dev/null; then
    echo "Leaving out $package: it was built from other sources. Among the files that differ:"
    head -n 5 "$work/changed"
  else
    echo "Taking $package" | tee "$folder/program/origin"
    "$work/balsa" image-files "$folder"
    exit
  fi
done
# The classic builder can fail on a step that copies nothing.
echo "Compiling: target/package has no package of these sources for $processor." | tee "$folder/program/origin"
