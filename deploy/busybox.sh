#!/bin/sh
# Builds the busybox that images hold, with what Kubernetes' documentation types into it: distributions leave out `wget -T` and `nc -u`.
# usage: busybox.sh OUTDIR     makes OUTDIR/busybox and OUTDIR/LICENSE
# Needs a C compiler with the static C library, make, tar, bzip2, and curl or wget.
set -eu
version=1.37.0
sha256=3311dff32e746499f4df0d5df04d7eb396382d7e108bb9250e7b519b837043a4
mkdir -p "$1"
out=$(cd "$1" && pwd)
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"

fetch() {
  if command -v curl >/dev/null; then curl -fsSL --max-time 120 -o source "$1"; else wget -q -T 120 -O source "$1"; fi
}
for url in "http://deb.debian.org/debian/pool/main/b/busybox/busybox_$version.orig.tar.bz2" "https://busybox.net/downloads/busybox-$version.tar.bz2"; do
  if fetch "$url" && echo "$sha256  source" | sha256sum -c --quiet - >/dev/null 2>&1; then break; fi
  echo "no busybox $version at $url" >&2
  rm -f source
done
[ -f source ]
tar -xjf source --strip-components 1

make defconfig >/dev/null
# tc does not compile with the headers of newer kernels, the checksums not on every processor. The larger nslookup ignores `search` for names
# with a dot, such as kubernetes.default.
sed -i -e '/^CONFIG_\(TC\|SHA1_HWACCEL\|SHA256_HWACCEL\|FEATURE_NSLOOKUP_BIG\)=/d' -e '/CONFIG_\(STATIC\|NC_110_COMPAT\)\b/d' .config
cat >>.config <<'END'
CONFIG_STATIC=y
CONFIG_NC_110_COMPAT=y
# CONFIG_TC is not set
# CONFIG_FEATURE_NSLOOKUP_BIG is not set
# CONFIG_SHA1_HWACCEL is not set
# CONFIG_SHA256_HWACCEL is not set
END
# Answers what is left open with the default.
yes '' 2>/dev/null | make oldconfig >/dev/null
# Every file starts with autoconf.h, and nearly every one with libbb.h: precompile both. Without that the build is only slower.
echo '#include "libbb.h"' >libbb/headers.c
if { make applets && make libbb/headers.o CFLAGS_headers.o='-x c-header'; } >log 2>&1; then mv libbb/headers.o include/autoconf.h.gch; fi
make -j "$(nproc)" busybox >log 2>&1 || { tail -n 20 log >&2; exit 1; }
cp LICENSE "$out/LICENSE"
cp busybox "$out/busybox.new" && mv "$out/busybox.new" "$out/busybox"
