#!/bin/sh
# Runs the table of planted bugs in docs/guides/CHAOS-CONTROL-PLANE.md: each experiment must pass without its bug and fail with it.
# Each bug gets a new cluster "planted", which is wiped afterwards.
# usage: planted.sh PROGRAM OUTDIR [BUG...]     PROGRAM is a balsa from `cargo build --features planted-bugs`
set -eu
[ $# -ge 2 ] || { echo "usage: $0 PROGRAM OUTDIR [BUG...]" >&2; exit 2; }
here=$(dirname "$0") balsa=$1
mkdir -p "$2"
out=$(cd "$2" && pwd)
shift 2
export BALSA_CLUSTER=planted BALSA_STATE_DIR="$out/state"

table=$(sed -n 's/^| `\([A-Z][a-z][A-Za-z]*\)` | `\([a-z/-]*\)` |.*/\1 \2/p' "$here/../docs/guides/CHAOS-CONTROL-PLANE.md")
experiment_of() { echo "$table" | awk -v bug="$1" '$1 == bug { print $2 }'; }
[ $# -gt 0 ] || set -- $(echo "$table" | cut -d' ' -f1)
for bug; do
    [ -n "$(experiment_of "$bug")" ] || { echo "docs/guides/CHAOS-CONTROL-PLANE.md has no experiment for $bug" >&2; exit 2; }
done

cluster() {
    "$balsa" "$@" --api-port 6943 --store-port 2879 --nodes 1 --apiservers 1 >"$out/cluster.log" 2>&1 || { cat "$out/cluster.log" >&2; exit 2; }
}
# verdict NAME ARGUMENT...
verdict() {
    name=$1 code=0
    shift
    "$balsa" chaos run "$@" --report "$out/$name" >"$out/$name.log" 2>&1 || code=$?
    case $code in 0) echo PASS ;; 1) echo FAIL ;; *) echo UNKNOWN ;; esac
}
trap 'cluster down --wipe' EXIT
trap 'exit 2' INT TERM

status=0
for bug; do
    experiment=$(experiment_of "$bug")
    case $experiment in planted/*) experiment="$here/experiments/$experiment.yaml" ;; esac
    cluster down --wipe
    if grep -qs power-loss "$experiment"; then cluster up --no-merge --chaos-disks; else cluster up --no-merge; fi
    clean=$(verdict "$bug.clean" "$experiment")
    planted=$(verdict "$bug" "$experiment" --plant "$bug")
    for store in 1 2 3; do docker logs "planted-store$store" >"$out/$bug.store$store.log" 2>&1 || true; done
    printf '%-20s without: %-8s with: %s\n' "$bug" "$clean" "$planted"
    [ "$clean $planted" = "PASS FAIL" ] || status=1
done
exit $status
