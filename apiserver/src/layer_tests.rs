//! The stages of a request do not import the pipeline that calls them, and the pipeline does not import the front ends.

use std::fs;
use std::path::Path;

fn assert_no_import(path: &Path, modules: &[&str]) {
    if path.is_dir() {
        for entry in fs::read_dir(path).expect("a source directory") {
            assert_no_import(&entry.expect("a directory entry").path(), modules);
        }
    } else if !path.ends_with("tests.rs") {
        let text = fs::read_to_string(path).expect("a source file");
        for line in text.lines().filter(|line| !line.trim_start().starts_with("//")) {
            assert!(!modules.iter().any(|module| line.contains(&format!("crate::{module}"))), "{}: {line}", path.display());
        }
    }
}

#[test]
fn imports_point_down() {
    let source = Path::new(env!("CARGO_MANIFEST_DIR")).join("src");
    for base in ["request.rs", "reader.rs", "storage", "watch_cache"] {
        assert_no_import(&source.join(base), &["admission", "allocation", "authz", "pipeline", "rest", "grpc"]);
    }
    for stage in ["admission", "allocation", "authz"] {
        assert_no_import(&source.join(stage), &["pipeline", "rest", "grpc"]);
    }
    assert_no_import(&source.join("pipeline"), &["rest", "grpc"]);
}
