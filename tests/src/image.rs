//! Images without a registry: this machine's programs on top of busybox.

use std::process::Command;

use crate::{docker, run};

/// Debian and Ubuntu have a folder for each version here.
const POSTGRES_VERSIONS: &str = "/usr/lib/postgresql";
/// As content, the distribution's Python with its library.
pub const PYTHON: &str = "/usr/bin/python3";

/// Each file, folder and library keeps its path, which programs rely on. With new times, Python would compile its modules again.
const BUILD: &str = r#"
set -e
root=$(mktemp -d)
trap 'rm -rf "$root"' EXIT
mkdir -p "$root/usr/local/bin"
for name; do
  case $name in
    /usr/bin/python3)
      path=$("$name" -c 'import os; print(os.path.dirname(os.__file__))')
      cp -rL --preserve=timestamps --parents "$name" "$path" "$root"
      ln -s "$name" "$root/usr/local/bin" ;;
    /*:/*) path=${name%:*}; cp -rL "$path" "$root${name##*:}" ;;
    /*) path=$name; cp -rL --preserve=timestamps --parents "$path" "$root" ;;
    *) path=$(command -v "$name"); cp "$path" "$root/usr/local/bin" ;;
  esac
  find -L "$path" -name '*.so' -print0 | xargs -0 ldd "$name" "$path" 2>/dev/null |
    grep -o '/[^ ]* (' | tr -d '(' | sort -u | xargs -r cp --parents -t "$root"
done
# Some libraries are outside the folders that the loader searches by itself.
cp --parents /etc/ld.so.cache "$root"
# Most pods do not run as root, and a home folder is often closed to others.
chmod -R a+rX "$root"/*
printf 'FROM balsa/busybox:1\nCOPY . /\n%s\n' "$INSTRUCTIONS" >"$root/Dockerfile"
docker build --quiet --network none --tag "$0" "$root"
"#;

/// `content` has names of programs, which go to /usr/local/bin, absolute paths, and pairs as in `/here:/there`.
/// `instructions` end the Dockerfile.
pub fn build(tag: &str, content: &[&str], instructions: &str) {
    run(Command::new("sh").args(["-c", BUILD, tag]).args(content).env("INSTRUCTIONS", instructions)).expect_success();
}

/// Removed when dropped.
pub struct Image(pub String);

impl Image {
    /// See [`build`].
    pub fn build(tag: &str, content: &[&str], instructions: &str) -> Self {
        build(tag, content, instructions);
        Self(tag.to_owned())
    }
}

impl Drop for Image {
    fn drop(&mut self) {
        docker(&["rmi", &self.0]);
    }
}

/// This machine's PostgreSQL, as content of an image.
pub struct Postgres {
    pub files: Vec<String>,
    /// The image's PATH.
    pub path: String,
}

impl Postgres {
    /// `None` if the test has to be skipped.
    pub fn find() -> Option<Self> {
        let mut versions = std::fs::read_dir(POSTGRES_VERSIONS).into_iter().flatten().flatten().map(|entry| entry.path());
        let Some(home) = versions.find(|home| home.join("bin/postgres").exists()) else {
            balsa_skip::skip(format!("PostgreSQL is not installed in {POSTGRES_VERSIONS}"));
            return None;
        };
        let home = home.display().to_string();
        // The two programs bring the libraries of all. The whole of lib/ would bring LLVM.
        let files = ["bin", "bin/postgres", "bin/psql", "lib/plpgsql.so", "lib/dict_snowball.so", "lib/libpqwalreceiver.so"];
        let mut files = Vec::from(files.map(|file| format!("{home}/{file}")));
        files.extend([home.replace("/lib/", "/share/"), "/usr/share/zoneinfo/UTC".to_owned()]);
        Some(Self { files, path: format!("{home}/bin:/usr/local/bin:/bin") })
    }
}
