//! The code of docs/guides/SNAPSHOTS.md, taken from that page.

use std::fs;

use balsa_tests::laptop::Laptop;
use balsa_tests::snapshot::Snapshot;
use balsa_tests::{docker, repository, run};

/// Stands for the page's `shop` in the names of clusters and snapshots.
const PREFIX: &str = "balsa-test-shop";

/// Each code block starts with a comment that names its file.
fn write_files(laptop: &Laptop) {
    let page = fs::read_to_string(repository().join("docs/guides/SNAPSHOTS.md")).unwrap();
    let (_, recipe) = page.split_once("\n## A fresh cluster for each test\n").unwrap();
    for block in recipe.split("```").skip(1).step_by(2) {
        let code = block.split_once('\n').unwrap().1;
        let name = code.split_whitespace().nth(1).unwrap();
        fs::write(laptop.project().join(name), code.replace("shop-", &format!("{PREFIX}-"))).unwrap();
    }
    fs::write(laptop.project().join("go.mod"), "module balsa-test.example/shop\ngo 1.21\n").unwrap();
}

/// Runs a line in the project's folder, with the program under test as `balsa`.
fn type_in(laptop: &Laptop, line: &str) -> String {
    let balsa = laptop.program(&[]);
    let script = format!(r#"PATH="$(dirname "$0"):$PATH"; {line}"#);
    run(laptop.start("sh").args(["-c", &script]).arg(balsa.get_program())).expect_success().out
}

#[test]
fn each_test_in_pytest_and_in_go_gets_a_fresh_cluster() {
    if !["pytest", "go", "kubectl"].into_iter().all(balsa_host::run::exists) {
        return balsa_skip::skip("pytest, Go or kubectl is not installed");
    }
    let laptop = Laptop::new(&format!("{PREFIX}-base"));
    let snapshot = Snapshot::reserve(&laptop, "v1");
    write_files(&laptop);

    type_in(&laptop, "sh ci.sh");
    let printed = type_in(&laptop, "pytest");
    assert!(printed.contains("3 passed"), "{printed}");

    // The next job has only the cached file.
    laptop.snapshot(&["delete", &snapshot.name]);
    type_in(&laptop, "rm prepare.sh && sh ci.sh");
    let printed = type_in(&laptop, "go test -v");
    assert_eq!(printed.matches("--- PASS: TestDeleteSettings/").count(), 2, "{printed}");

    assert_eq!(docker(&["volume", "ls", "--quiet", "--filter", &format!("name={PREFIX}-")]).out, "");
}
