//! `balsa chaos` and `balsa chaos check` on the three isolation levels of PostgreSQL.

use std::process::Command;

use balsa_tests::chaos::example;
use balsa_tests::run;

use crate::lost_writes::System;

#[test]
fn postgres_keeps_each_of_its_levels_and_not_the_next() {
    let Some(system) = System::postgres("postgres") else { return };
    let bench = system.start("isolation");
    let experiment = std::fs::read_to_string(example("postgres/isolation-experiment.yaml")).unwrap();
    let chaos =
        |own: &str, level: &str| bench.run_text(&experiment.replace("REPEATABLE READ", own).replace("snapshot-isolation", level));
    // PostgreSQL's name, the level that it is, and what the same history gets at another level.
    let levels = [
        ("READ COMMITTED", "read-committed", "snapshot-isolation", 1, "FAIL: G-single"),
        ("REPEATABLE READ", "snapshot-isolation", "repeatable-read", 1, "FAIL: G2-item"),
        ("SERIALIZABLE", "serializable", "snapshot-isolation", 0, "PASS"),
    ];
    for (own, level, other, code, verdict) in levels {
        let green = chaos(own, level);
        green.expect(0, &[]);
        let mut check = Command::new(bench.cluster.balsa_command("chaos", &[]).get_program());
        let said = run(check
            .args(["chaos", "check", "--model=list-append", "--isolation", other])
            .arg(green.folder.join("check1-history.edn")));
        println!("{own} as {other}:\n{}", said.out);
        assert!(said.code == code && said.out.starts_with(verdict), "{}", said.err);
    }
    let red = chaos("REPEATABLE READ", "serializable");
    red.expect(1, &["G2-item (write skew)", "┌─▶ T1", "could not serialize access"]);
    assert_eq!(red.result["findings"][0]["problem"]["violated"]["anomalies"], serde_json::json!(["G2-item"]));
    assert!(red.file("report.html").contains("The cycle of transactions"));
}
