//! The option `path`: a glob within a volume. Pure.

use std::path::{Component, Path};

use anyhow::{Result, ensure};

pub fn pattern(path: &str) -> Result<glob::Pattern> {
    let path = path.trim_start_matches("./");
    let is_inside = !path.is_empty() && Path::new(path).components().all(|part| matches!(part, Component::Normal(_)));
    ensure!(is_inside, "`path` starts at the volume's top, without its mount path and without `..`: 'wal/*'");
    glob::Pattern::new(path).map_err(|error| anyhow::anyhow!("`path` is not a glob: {}", error.msg))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_path_stays_inside_the_volume() {
        assert!(["wal/*", "./a", "**/*.blk"].into_iter().all(|path| pattern(path).is_ok()));
        assert!(["", "/data/a", "a/../../b", "a[", "a**"].into_iter().all(|path| pattern(path).is_err()));
    }
}
