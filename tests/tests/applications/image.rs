//! The image of docs/chaos/Dockerfile without a registry: this machine's programs on top of busybox.

use std::process::Command;

use balsa_tests::{repository, run};

const PROGRAMS: [&str; 4] = ["redis-server", "redis-cli", "etcd", "/usr/bin/python3"];

/// Each program and library keeps its path, which others may rely on.
const SCRIPT: &str = r#"
set -e
root=$(mktemp -d)
trap 'rm -rf "$root"' EXIT
mkdir -p "$root/usr/local/bin"
library=$(/usr/bin/python3 -c 'import os; print(os.path.dirname(os.__file__))')
for name; do
  program=$(readlink -f "$(command -v "$name")")
  cp --parents "$program" $(ldd "$program" "$library"/lib-dynload/*.so 2>/dev/null | grep -o '/[^ ]* (' | tr -d '(' | sort -u) "$root"
  ln -s "$program" "$root/usr/local/bin/$(basename "$name")"
done
cp -r --parents "$library" "$root"
# Some libraries are outside the folders that the loader searches by itself.
cp --parents /etc/ld.so.cache "$root"
cp -r docs/chaos "$root/examples"
printf 'FROM balsa/busybox:1\nCOPY . /\n' >"$root/Dockerfile"
docker build --quiet --tag chaos-examples:1 "$root"
"#;

/// `None` if the test has to be skipped.
pub fn ensure() -> Option<()> {
    if let Some(missing) = PROGRAMS.iter().find(|name| !run(Command::new("sh").args(["-c", r#"command -v "$0""#, name])).success)
    {
        balsa_skip::skip(format!("{missing} is not installed"));
        return None;
    }
    run(Command::new("sh").args(["-c", SCRIPT, ""]).args(PROGRAMS).current_dir(repository())).expect_success();
    Some(())
}
