//! The checkers of an application, against a search through all orders and against small logs.

use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use serde_json::json;

use super::availability::{self, Limits, Sample};
use super::lines::Log;
use super::*;
use crate::Problem;

/// Tries every order; the register holds 0 at first.
fn has_an_order(open: &[&Access], value: &Value) -> bool {
    let is_due = |access: &Access| access.completion == Completion::Ok;
    !open.iter().any(|access| is_due(access))
        || open.iter().enumerate().any(|(index, next)| {
            let rest = [&open[..index], &open[index + 1..]].concat();
            rest.iter().all(|other| !is_due(other) || other.returned >= next.called)
                && next.completion != Completion::Fail
                && (next.function == Function::Write || next.value == *value)
                && has_an_order(&rest, &next.value)
        })
}

#[test]
fn a_register_is_judged_as_by_a_search_through_all_orders() {
    let (mut rng, mut accepted) = (StdRng::seed_from_u64(1), 0);
    for _ in 0..20_000 {
        let writes = rng.random_range(1..4);
        let access = |number: u64| {
            let (called, is_write) = (rng.random_range(1..14) + if number > writes { 4 } else { 0 }, number <= writes);
            let completions =
                [Completion::Ok, Completion::Ok, Completion::Ok, Completion::Ok, Completion::Info, Completion::Fail];
            Access {
                client: 0,
                function: if is_write { Function::Write } else { Function::Read },
                key: Value::Null,
                value: json!(if is_write { number } else { rng.random_range(0..=writes) }),
                called,
                returned: called + rng.random_range(0..8),
                completion: completions[if is_write { rng.random_range(0..6) } else { 0 }],
            }
        };
        let mut accesses: Vec<Access> = (1..=writes + 3).map(access).collect();
        accesses.sort_by_key(|access| access.called);
        let history = History { accesses, ..History::default() };
        let result = history.check(Model::Register, 0, &mut 0);
        assert_eq!(
            result.is_ok(),
            has_an_order(&history.accesses.iter().collect::<Vec<_>>(), &json!(0)),
            "{result:?} {history:#?}"
        );
        assert!(!matches!(&result, Err(Problem::Violated(example)) if example.operations.len() > 6));
        accepted += usize::from(result.is_ok());
    }
    assert!((2000..18_000).contains(&accepted), "{accepted}");
}

/// Operations such as `add 1 ok`, one after the other. The run begins after the first.
fn judged(model: Model, operations: &[&str]) -> Result<(), String> {
    let mut log = Log::new(model);
    for operation in operations {
        let [f, value, kind] = operation.split(' ').collect::<Vec<_>>()[..] else { panic!("{operation}") };
        for kind in ["invoke", kind] {
            log.push(0, &format!("{{\"type\": \"{kind}\", \"f\": \"{f}\", \"value\": {value}}}\r"))?;
        }
    }
    log.history.origin = 2;
    log.history.check(model, 0, &mut 0).map_err(|problem| problem.reason().to_owned())
}

#[test]
fn lost_phantom_and_stale_values_are_named() {
    let cases: [(Model, &[&str], &str); 19] = [
        (Model::Set, &["read [9] ok", "add 1 ok", "add 2 info", "add 3 info", "add 4 fail", "read [9,1,3] ok"], ""),
        (
            Model::Set,
            &["add 1 ok", "add 2 ok", "add 3 ok", "add 4 ok", "add 6 ok", "read [1] ok"],
            "4 of 5 acknowledged writes were lost: 2 to 4, 6",
        ),
        (Model::Set, &["add 1 ok", "add 2 fail", "read [1,2] ok"], "or from a failed write: 2"),
        (Model::Set, &["add 1 ok", "read [1,7] ok"], "no client added"),
        (Model::Set, &["read [] ok", "add 1 ok", "read [] info"], "no read succeeded after the last fault"),
        (Model::Set, &["read 1 ok"], "must be a list"),
        (Model::Set, &["write 1 ok"], "`f` must be read or add"),
        (Model::List, &["read [9] ok", "append 1 ok", "append 2 info", "append 3 info", "read [9,1,3] ok"], ""),
        (Model::List, &["read [9] ok", "append 1 ok", "read [1] ok"], "lacks what an earlier one has returned"),
        (Model::List, &["append 1 ok", "read [] ok", "read [1] ok"], "a read lacks 1, which was acknowledged"),
        (Model::List, &["append 1 ok", "read [1,1] ok"], "1 was appended once, but is in the list twice"),
        (Model::List, &["append 1 ok", "append 2 ok", "read [2,1] ok"], "1 was acknowledged before 2 was sent"),
        (Model::List, &["append 1 fail", "read [1] ok"], "or that had failed"),
        (Model::List, &["read [] ok", "append 1 ok", "read [] info"], "no read succeeded after the last fault"),
        (Model::List, &["append 1 info", "read [] ok"], "no write was acknowledged"),
        (Model::Register, &["read null ok", "write 1 ok", "write 2 info", "read 1 ok", "read 2 ok"], ""),
        (Model::Register, &["write 1 ok", "write 2 ok", "read 1 ok"], "stale read: it returned 1, but 2 had replaced"),
        (Model::Register, &["write 1 ok", "write 1 ok"], "each write needs a `value` of its own"),
        (Model::Register, &["write 1 done"], "unknown variant `done`"),
    ];
    for (model, operations, expected) in cases {
        let found = judged(model, operations).err().unwrap_or_default();
        assert!(found.contains(expected) && found.is_empty() == expected.is_empty(), "{operations:?}: {found}");
    }
}

#[test]
fn damaged_lines_are_refused_or_judged() {
    let (mut rng, mut refused) = (StdRng::seed_from_u64(1), 0);
    let text = r#"{"process":1,"type":"invoke","f":"add","value":1}
{"process":2,"type":"invoke","f":"read"}
{"process":1,"type":"ok"}
{"process":2,"type":"ok","value":[1]}"#;
    for _ in 0..3000 {
        let (mut bytes, mut log) = (text.as_bytes().to_vec(), Log::new(Model::Set));
        bytes[rng.random_range(0..text.len())] = b"012[{\"\n\xff"[rng.random_range(0..8)];
        refused += usize::from(String::from_utf8_lossy(&bytes).lines().any(|line| log.push(0, line).is_err()));
        log.history.check(Model::Set, 0, &mut 0).ok();
    }
    assert!((1..3000).contains(&refused));
}

#[test]
fn an_outage_lasts_from_its_first_request_to_the_next_that_succeeds() {
    let sample = |(at, mark): (Micros, char)| Sample { at: at * 100, took: 10, error: (mark == 'x').then(String::new) };
    let samples: Vec<Sample> = (0..).zip("..x.xxx..x".chars()).map(sample).collect();
    let summary = availability::summary(&samples);
    assert_eq!((summary.failed, summary.longest_outage, summary.p99_latency), (5, 300, 10));
    let holds = |success, outage, latency| availability::check(&samples, Limits { success, outage, latency }, "").is_ok();
    assert!(holds(Some(500_000), Some(300), Some(10)));
    assert!(!holds(Some(500_001), None, None) && !holds(None, Some(299), None) && !holds(None, None, Some(9)));
}
