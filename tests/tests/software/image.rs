//! Images without a registry: this machine's programs on top of busybox.

use std::process::Command;

use balsa_tests::{docker, run};

/// Each file, folder and library keeps its path, which programs rely on.
const BUILD: &str = r#"
set -e
root=$(mktemp -d)
trap 'rm -rf "$root"' EXIT
mkdir -p "$root/usr/local/bin"
for name; do
  case $name in
    /*) path=$name; cp -rL --parents "$path" "$root" ;;
    *) path=$(command -v "$name"); cp "$path" "$root/usr/local/bin" ;;
  esac
  ldd "$path" 2>/dev/null | grep -o '/[^ ]* (' | tr -d '(' | xargs -r cp --parents -t "$root"
done
printf 'FROM balsa/busybox:1\nCOPY . /\n%s\n' "$INSTRUCTIONS" >"$root/Dockerfile"
docker build --quiet --network none --tag "$0" "$root"
"#;

/// Removed when dropped.
pub struct Image(&'static str);

impl Image {
    /// `content` has names of programs, which go to /usr/local/bin, and absolute paths. `instructions` end the Dockerfile.
    pub fn build(tag: &'static str, content: &[&str], instructions: &str) -> Self {
        let said = run(Command::new("sh").args(["-c", BUILD, tag]).args(content).env("INSTRUCTIONS", instructions));
        assert!(said.success, "{}", said.err);
        Self(tag)
    }
}

impl Drop for Image {
    fn drop(&mut self) {
        docker(&["rmi", self.0]);
    }
}
