//! The checkers of histories, against a search through all orders, small logs and damaged files.

use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};

use super::lines::Log;
use super::*;
use crate::history::export;
use crate::record::SECOND;

const REGISTER: Rules = Rules::Register { cas: false };
const TRANSACTIONS: Rules = Rules::ListAppend(Isolation::Serializable);

/// Tries every order.
fn has_an_order(open: &[&Access], value: &Value) -> bool {
    !open.iter().any(|access| access.is_ok())
        || open.iter().enumerate().any(|(index, next)| {
            let rest = [&open[..index], &open[index + 1..]].concat();
            rest.iter().all(|other| !other.is_ok() || other.returned >= next.called)
                && next.completion != Completion::Fail
                && (next.function == Function::Write || next.value == *value || next.value[0] == *value)
                && has_an_order(&rest, next.result())
        })
}

#[test]
fn a_register_is_judged_as_by_a_search_through_all_orders() {
    let mut rng = StdRng::seed_from_u64(1);
    let mut accepted = [0; 3];
    // Only writes; also compare-and-swaps; also repeated values.
    for kind in (0..60_000).map(|round| round % 3) {
        let writes = rng.random_range(1..5);
        let highest = if kind == 2 { 2 } else { writes };
        let mut accesses = vec![Access { completion: Completion::Ok, ..Access::new(0, Function::Read, json!(0), 0) }];
        for number in 1..=writes + rng.random_range(1..4) {
            let old = rng.random_range(0..=highest);
            let new = if kind == 2 { rng.random_range(1..=highest) } else { number };
            let called = rng.random_range(1..14);
            let mut access = match number > writes {
                true => Access::new(0, Function::Read, json!(old), called + 4),
                false if kind > 0 && rng.random_bool(0.5) => Access::new(0, Function::Cas, json!([old, new]), called),
                false => Access::new(0, Function::Write, json!(new), called),
            };
            access.returned += rng.random_range(0..8);
            access.completion = match rng.random_range(0..7) {
                0 if number <= writes => Completion::Fail,
                1 | 2 if number <= writes => Completion::Info,
                _ => Completion::Ok,
            };
            accesses.push(access);
        }
        accesses.sort_by_key(|access| access.called);
        let history = History { accesses, ..History::default() };
        let result = register::check(&history);
        assert_eq!(result.is_ok(), has_an_order(&Vec::from_iter(&history.accesses), &json!(0)), "{result:?} {history:#?}");
        assert!(!matches!(&result, Err(Problem::Violated(example)) if example.operations.len() > 6));
        accepted[kind] += usize::from(result.is_ok());
    }
    assert!(accepted.iter().all(|accepted| (2000..18_000).contains(accepted)), "{accepted:?}");
}

#[test]
fn a_search_that_is_cut_short_decides_nothing() {
    let write =
        |number| Access { returned: 9, completion: Completion::Ok, ..Access::new(0, Function::Write, json!(number / 2), 1) };
    let history = History { accesses: (0..60).map(write).collect(), ..History::default() };
    assert!(matches!(register::check(&history), Err(Problem::Undecided(reason)) if reason.contains("cut short")));
}

/// Operations such as `add 1 ok` or `read [1] ok db-1`, a second apart. The run begins after the first. `heal` is the end of the
/// last fault, `exit` that of a deleted pod, and the last reads begin after `cutoff`, or else with the reads at the end.
fn history(rules: Rules, operations: &str) -> Result<History, String> {
    let mut log = Log::new(rules.model());
    let mut ending = Ending::default();
    let mut cutoff = None;
    for (at, operation) in (1..).map(|second| second * SECOND).zip(operations.split("; ")) {
        match operation.split(' ').collect::<Vec<_>>()[..] {
            ["heal"] => ending.healed = at,
            ["exit"] => ending.last_exit = at,
            ["cutoff"] => cutoff = Some(at),
            [f, value, kind, ref node @ ..] => {
                let node = json!(node.first());
                for kind in ["invoke", kind].into_iter().filter(|kind| *kind != "hangs") {
                    log.push(0, at, &format!("{{\"type\": \"{kind}\", \"f\": \"{f}\", \"value\": {value}, \"node\": {node}, \"error\": \"E\\n{at}\"}}\r"))?;
                }
            }
            _ => panic!("{operation}"),
        }
    }
    let history = History { origin: SECOND + 2, ..log.history };
    let last_write = history.accesses.iter().rfind(|access| access.is_write()).map_or(0, |write| write.returned);
    ending.since = ending.after_faults();
    ending.cutoff = cutoff.unwrap_or_else(|| last_write.max(ending.since));
    ending.readers = recovery::readers_of_log(&history, ending.healed, 0);
    Ok(History { ending: Some(ending), ..history })
}

fn verdict(checked: Checked) -> String {
    match checked {
        Ok(()) => "PASS".to_owned(),
        Err(Problem::Undecided(reason)) => format!("UNKNOWN: {reason}"),
        Err(Problem::Violated(example)) => format!("FAIL: {}", example.reason),
    }
}

#[track_caller]
fn expect(rules: Rules, cases: &[(&str, &str)]) {
    for (operations, expected) in cases {
        let found = history(rules, operations).map_or_else(|refusal| refusal, |history| verdict(history.check(rules, &mut 0)));
        assert!(found.contains(expected), "{operations}: {found}");
    }
}

/// Lines such as `1 30 invoke add 7`: the stream, the time in ms, and the fields. `1 closed` ends a stream.
fn merged(rules: Rules, lines: &str) -> History {
    let mut log = Log::new(rules.model());
    for line in lines.split("; ") {
        match line.split(' ').collect::<Vec<_>>()[..] {
            [stream, "closed"] => log.close(stream.parse().unwrap()),
            [stream, at, kind, f, value] => {
                let text = format!(r#"{{"type": "{kind}", "f": "{f}", "value": {value}}}"#);
                log.push(stream.parse().unwrap(), at.parse::<Micros>().unwrap() * 1000, &text).unwrap();
            }
            _ => panic!("{line}"),
        }
    }
    log.history
}

#[test]
fn the_logs_of_a_pod_and_its_replacement_are_merged_by_time() {
    let old = "0 10 invoke add 1; 0 20 ok add 1; 0 50 invoke read null";
    let new = "1 30 invoke add 2; 1 40 ok add 2; 1 70 invoke add 3; 1 80 ok add 3; 1 90 invoke read null; 1 95 ok read [1,2,3]";
    // The old pod's open operations are behind the new one's first, which arrives later.
    let history = merged(Rules::Set, &format!("{old}; {new}; 0 60 ok read [1,2]; 0 65 invoke add 4; 0 closed"));
    let times = Vec::from_iter(history.accesses.iter().map(|access| (access.called / 1000, access.returned.div_ceil(1000))));
    assert_eq!(times, [(10, 20), (30, 40), (50, 60), (65, 66), (70, 80), (90, 95)]);
    assert_eq!(verdict(history.check(Rules::Set, &mut 0)), "PASS");
}

#[test]
fn a_late_timestamp_in_an_overlap_is_no_violation() {
    let judge = |added: Micros| {
        let old = "0 10 invoke add 1; 0 20 ok add 1; 0 50 invoke read null; 0 60 ok read [1,2]; 0 900 invoke add 3";
        let new = format!("1 30 invoke read null; 1 40 ok read [1]; 1 {added} invoke add 2; 1 {added} ok add 2");
        let last_read = "1 950 invoke read null; 1 960 ok read [1,2]";
        verdict(merged(Rules::Set, &format!("{old}; {new}; {last_read}")).check(Rules::Set, &mut 0))
    };
    assert_eq!(judge(62), "PASS");
    assert!(judge(500).starts_with("UNKNOWN: the set has 1 element that no client added"), "{}", judge(500));
}

#[test]
fn a_write_that_is_lost_in_an_overlap_is_a_violation() {
    let old = "0 10 invoke add 1; 0 20 ok add 1; 0 50 invoke add 3; 0 60 ok add 3";
    let new = "1 30 invoke add 2; 1 40 ok add 2; 1 900 invoke read null; 1 910 ok read [1,2]";
    let found = verdict(merged(Rules::Set, &format!("{old}; {new}")).check(Rules::Set, &mut 0));
    assert_eq!(found, "FAIL: 1 of 3 acknowledged writes were lost: 3");
}

#[test]
fn a_violation_is_in_doubt_only_while_two_containers_ran() {
    let judge = |lines: &str| verdict(merged(REGISTER, lines).check(REGISTER, &mut 0));
    let old = "0 10 invoke write 1; 0 20 ok write 1; 0 500 invoke write 2; 0 600 ok write 2";
    let overlapping = "1 30 invoke read null; 1 40 ok read 1";
    let stale = "1 601 invoke read null; 1 602 ok read 1";
    assert!(judge(&format!("{old}; 0 closed; {stale}")).starts_with("FAIL: stale read"));
    assert!(judge(&format!("{old}; {overlapping}; {stale}")).starts_with("UNKNOWN: stale read"));
    let writes = "1 700 invoke write 3; 1 701 ok write 3; 1 702 invoke write 4; 1 703 ok write 4";
    let later = format!("{writes}; 1 704 invoke read null; 1 705 ok read 3");
    assert!(judge(&format!("{old}; {overlapping}; {later}")).starts_with("FAIL: stale read"));
}

#[test]
fn a_set_keeps_what_was_acknowledged_or_read_on_every_replica() {
    let cases = [
        ("read [9] ok; add 1 ok; add 2 info; add 3 info; add 4 fail; read [9,1,3] ok", "PASS"),
        ("add 1 ok; add 2 ok; add 3 ok; add 4 ok; add 6 ok; read [1] ok", "4 of 5 acknowledged writes were lost: 2 to 4, 6"),
        ("read [7,8,9] ok; add 1 ok; read [1] ok", "FAIL: 3 of the elements that had been read were lost: 7 to 9"),
        ("add 1 info; read [1] ok; add 2 ok; read [2] ok", "had been read were lost: 1"),
        ("add 1 ok a; read [] ok b; read [1] ok a", "FAIL: b differs: 1 of 1 acknowledged writes are missing there: 1 (a lacks"),
        ("add 1 ok a; add 2 info a; read [1,2] ok a; cutoff; read [1] ok b; read [1,2] ok a", "FAIL: b differs"),
        ("add 1 ok a; read [1] ok a; read [] ok b; read [1] ok b", "PASS"),
        ("add 1 ok a; cutoff; add 2 ok a; read [1,2] ok a; read [1] ok b", "PASS"),
        ("add 1 ok; add 2 fail; read [1,2] ok", "or from a failed write: 2"),
        ("add 1 ok; read [1,7] ok", "no client added"),
        ("add 1 ok; add 2 fail; read [1,2] ok; add 3 ok; read [1,3] ok", "or from a failed write: 2"),
        ("read 1 ok", "must be a list"),
        ("write 1 ok", "`f` must be read or add"),
    ];
    expect(Rules::Set, &cases);
}

#[test]
fn a_list_is_linearizable() {
    let cases = [
        ("read [9] ok; append 1 ok; append 2 info; append 3 info; read [9,1,3] ok", "PASS"),
        ("read [9] ok; append 1 ok; read [1] ok", "lacks what an earlier one has returned"),
        ("append 1 ok; read [] ok; read [1] ok", "a read lacks 1, which was acknowledged"),
        ("append 1 ok a; read [] ok b", "(answered by b)"),
        ("append 1 ok; read [1,1] ok", "1 was appended once, but is in the list twice"),
        ("append 1 ok; append 2 ok; read [2,1] ok", "1 was acknowledged before 2 was sent"),
        ("append 1 fail; read [1] ok", "or that had failed"),
    ];
    expect(Rules::List, &cases);
}

#[test]
fn a_register_is_linearizable() {
    let cases = [
        ("read null ok; write 1 ok; write 2 info; read 1 ok; read 2 ok", "PASS"),
        ("write 1 ok; write 2 ok; read 1 ok", "stale read: it returned 1, but 2 had replaced"),
        ("read 5 ok; read null ok; write 6 ok; read 6 ok", "FAIL: null was read, but no client wrote it"),
        ("write 1 ok; cas [1,2] info; cas [1,3] fail; cas [2,4] ok; read 4 ok", "PASS"),
        ("write 1 ok; cas [1,2] ok; cas [1,3] ok", "two compare-and-swaps both replaced 1"),
        ("write 1 ok; write 2 ok; cas [1,3] ok", "stale compare-and-swap: it found 1, but 2 had replaced"),
        ("write 1 ok; read 7 ok", "FAIL: 7 was read after 1, but no client wrote it"),
        ("cas 1 ok", "must be [OLD, NEW]"),
        ("write 1 ok; write 1 ok", "each write needs a `value` of its own"),
        ("write 1 done", "unknown variant `done`"),
    ];
    expect(REGISTER, &cases);
    expect(Rules::Register { cas: true }, &[("write 1 ok; cas [1,2] fail; read 1 ok", "UNKNOWN: no cas ever succeeded")]);
}

#[test]
fn committed_transactions_are_durable_at_any_level() {
    let run = |last: &str| format!(r#"txn [["append",7,1]] ok; heal; txn [["append",8,2]] ok; txn [["r",8,[2]]{last}] ok"#);
    expect(TRANSACTIONS, &[(&run(r#",["r",7,[1]]"#), "PASS")]);
    expect(TRANSACTIONS, &[(&run(r#",["r",7,[]]"#), "FAIL: 1 of 2 acknowledged writes were lost: 1")]);
    expect(TRANSACTIONS, &[(&run(""), "UNKNOWN: the last reads left out 1 key, such as 7")]);
}

#[test]
fn every_model_has_to_work_after_the_last_fault() {
    let models = [
        (Rules::Set, ["add 1", "add 2", "read [1]", "read [1,2]"]),
        (Rules::List, ["append 1", "append 2", "read [1]", "read [1,2]"]),
        (REGISTER, ["write 1", "write 2", "read 1", "read 2"]),
        (TRANSACTIONS, [r#"txn [["append",0,1]]"#, r#"txn [["append",0,2]]"#, r#"txn [["r",0,[1]]]"#, r#"txn [["r",0,[1,2]]]"#]),
    ];
    for (rules, [write_1, write_2, read_1, read_2]) in models {
        let cases = [
            (format!("{write_2} ok; {read_2} ok b"), "PASS"),
            (
                format!("{write_2} fail; {read_1} ok b"),
                "FAIL: no write succeeded after the last fault; 1 attempt in 0.0 s failed: E 4",
            ),
            (format!("{write_2} hangs"), "FAIL: no write succeeded after the last fault: the client still waits"),
            (format!("{write_2} ok; {read_2} info b"), "FAIL: no read succeeded after the last fault"),
            (format!("{write_2} ok; {read_2} ok a; {read_2} fail b"), "FAIL: no read on b succeeded"),
            (format!("{write_2} ok; {read_2} ok a"), "UNKNOWN: no read on b succeeded"),
            (format!("{read_1} ok b"), "UNKNOWN: no write succeeded after the last fault"),
        ];
        for (after, expected) in cases {
            expect(rules, &[(&format!("{write_1} ok; {read_1} ok b; heal; {after}"), expected)]);
        }
        expect(rules, &[(&format!("{write_1} info; {read_1} ok"), "UNKNOWN: no write ever succeeded")]);
    }
}

#[test]
fn a_terminating_pod_does_not_show_a_recovery() {
    let cases = [
        ("add 1 ok; heal; add 2 ok; exit; add 3 ok; read [1,2,3] ok", "PASS"),
        ("add 1 ok; heal; add 2 ok; exit; read [1,2] ok", "UNKNOWN: no write succeeded after the last fault"),
        ("add 1 ok; heal; add 2 ok; exit; add 3 fail; read [1,2] ok", "FAIL: no write succeeded later than 1.0 s after"),
    ];
    expect(Rules::Set, &cases);

    let deadline = |after: &str| {
        let history = history(Rules::Set, &format!("add 1 ok; heal; {after}")).unwrap();
        verdict(recovery::check_deadline(&history, Rules::Set, 3 * SECOND))
    };
    assert_eq!(deadline("add 2 ok; add 3 ok; add 4 ok; exit; add 5 ok"), "PASS");
    let outage = "FAIL: no write succeeded for 4.0 s while a deleted pod was replaced, and the limit is 3.0 s";
    assert_eq!(deadline("add 2 ok; add 3 fail; exit; add 4 fail; add 5 ok"), outage);
    assert_eq!(
        deadline("add 2 ok; add 3 fail; add 4 fail; add 5 fail; add 6 ok; exit; add 7 ok"),
        outage,
        "a sidecar exits last"
    );
    assert!(deadline("add 2 fail; add 3 fail; add 4 fail; add 5 ok; exit; add 6 ok").starts_with("FAIL: the first write"));
}

#[test]
fn reads_do_not_end_an_outage_of_writes() {
    let history = history(Rules::Set, "add 1 ok; add 2 fail; heal; read [1] ok; add 3 info; add 4 ok; read [1,4] ok").unwrap();
    let outage = |limit| verdict(figures::check_outage(&history, limit * SECOND));
    assert_eq!([outage(5), outage(3)], ["PASS", "FAIL: no write succeeded for 4.0 s, and the limit is 3.0 s"]);
    let deadline = |limit| verdict(recovery::check_deadline(&history, Rules::Set, limit * SECOND));
    assert_eq!(deadline(4), "PASS");
    assert_eq!(deadline(2), "FAIL: the first write succeeded 3.0 s after the last fault, and the limit is 2.0 s");
    assert_eq!(figures::summary(&history).failed, 2);
    assert_eq!(figures::errors(&history), [figures::ClientError { text: "E 2000000".to_owned(), count: 2 }]);
}

#[test]
fn writes_that_stop_again_are_no_recovery() {
    let run = |failures| {
        format!(
            "add 1 ok; heal; add 2 ok; {}read [1,2] ok",
            String::from_iter((3..).take(failures).map(|value| format!("add {value} fail; ")))
        )
    };
    expect(Rules::Set, &[(&run(3), "PASS"), (&run(20), "FAIL: no write succeeded later than 1.0 s after the last fault")]);
}

#[test]
fn reads_have_an_outage_only_if_no_replica_can_answer() {
    let outage = |writer| {
        let text = format!("read [] ok b; read 0 fail a; add 1 ok {writer}; read 0 fail a; add 2 ok {writer}; read 0 fail a");
        verdict(figures::check_outage(&history(Rules::Set, &text).unwrap(), 3 * SECOND))
    };
    assert_eq!([outage("b"), outage("a")], ["PASS", "FAIL: no read succeeded for 4.0 s, and the limit is 3.0 s"]);
}

#[test]
fn an_answer_with_other_steps_is_refused() {
    let answer = |steps: &str| {
        let mut access = Access::new(0, Function::Txn, json!([["append", 1, 2], ["r", 1, null]]), 0);
        lines::answer(Model::ListAppend, &format!(r#"{{"type": "ok", "value": {steps}}}"#), &mut access).map(|()| access.text())
    };
    assert_eq!(answer(r#"[["append", 1, 2], ["r", "1", ["2"]]]"#).unwrap(), "append 2 to 1; read 1 → [2]");
    for steps in ["null", "[]", r#"[["r", 1, [2]]]"#, r#"[["append", 1, 2], ["r", 1, 2]]"#] {
        assert!(answer(steps).is_err(), "{steps}");
    }
}

/// Histories of each model with their verdicts.
fn samples() -> Vec<(Rules, History, &'static str)> {
    let skew = r#"txn [["r",1,[]],["append",2,1]] ok a; txn [["append",2,2]] info; txn [["r",2,[]],["append",1,"é"]] ok b"#;
    let samples = [
        (Rules::Set, "read [9] ok a; add 1 ok a; add 2 fail b; read [9] ok b; read [9,1] ok a", "FAIL: b differs"),
        (Rules::List, "read [9] ok; append 1 info; append 2 ok; read [9,2,1] ok", "PASS"),
        (REGISTER, "write 1 ok; cas [1,2] ok; write 3 info; read 1 ok", "FAIL: stale read"),
        (TRANSACTIONS, skew, "FAIL: G2-item"),
    ];
    let mut samples: Vec<_> = samples.map(|(rules, text, verdict)| (rules, history(rules, text).unwrap(), verdict)).into();
    let mut keyed = history(REGISTER, "write 1 ok; write 2 ok; read 1 ok; cas [2,3] ok").unwrap();
    keyed.accesses.iter_mut().zip(["a", "b", "a", "b"]).for_each(|(access, key)| access.key = key.into());
    samples.push((REGISTER, keyed, "PASS"));
    samples
}

#[test]
fn an_exported_history_can_be_checked_again() {
    for (rules, history, expected) in samples() {
        let text = export::edn(history.for_jepsen());
        let read = file::parse(rules.model(), &text).unwrap();
        let found = verdict(read.check(rules, &mut 0));
        assert!(found.starts_with(expected), "{text}{found}");
        assert_eq!(figures::errors(&read), figures::errors(&history));
        assert!(rules != TRANSACTIONS || text.contains(":value [[:r 1 nil] [:append 2 1]]"), "{text}");
    }
}

const JSON: &str = r#"{"process": 1, "type": "invoke", "f": "add", "value": 1}
{"process": 1, "type": "ok"}
{"process": 2, "type": "invoke", "f": "read"}
{"process": 2, "type": "ok", "value": [1]}"#;

const EDN: &str = r#"; A comment.
(#jepsen.history.Op{:process 1, :type :invoke, :f :add, :value 1N}
 {:process :nemesis :type :info :f :start :value {"n1" #{"n\"2"}, [1 2] \], :at #inst "2020" :rate ##Inf}}
 {:process 1 :type :ok #_ :skipped}
 {:process 2 :type :invoke :f :read :value nil}
 {:process 2 :type :ok :value #{1}})"#;

#[test]
fn files_are_read_in_each_form_and_refused_with_their_line() {
    let judged = |text: &str| file::parse(Model::Set, text).map(|history| verdict(history.check(Rules::Set, &mut 0)));
    for text in [JSON, EDN, &format!("[{}]", JSON.replace('\n', ","))] {
        assert_eq!(judged(text).unwrap(), "PASS");
        assert_eq!(judged(&format!("\u{feff}{}\r\n", text.replace('\n', "\r\n"))).unwrap(), "PASS");
    }
    assert_eq!(judged("").unwrap(), "UNKNOWN: no write was acknowledged");
    let late = format!("{JSON} {{:type :invoke :f :add :value 2}} {{:type :ok}}");
    assert_eq!(file::parse(Model::Set, &late).unwrap().caveat(Rules::Set).unwrap(), "1 write after the last read");
    let refusals = [
        (&JSON[..JSON.len() - 1], "line 4: it is not JSON"),
        (&EDN[..EDN.len() - 1], "ends without the list's `)`"),
        (&EDN[..EDN.len() - 2], "line 6: the file ends within it"),
        ("\n\n{:type :ok}", "line 3: its process has invoked nothing"),
        ("{:type}", "a key without a value"),
        ("[] []", "text follows"),
        ("hello", "neither a JSON object nor an EDN map"),
        (r#"[{"ClientId": 0}]"#, "use the .edn file"),
        (&"[".repeat(100_000), "nested deeper"),
        (&"#a #_".repeat(100_000), "nested deeper"),
    ];
    for (text, expected) in refusals {
        let refusal = judged(text).unwrap_err();
        assert!(refusal.contains(expected), "{text:.100}: {refusal}");
    }
}

#[test]
fn damaged_files_and_logs_are_refused_or_judged() {
    const ROUNDS: usize = 30_000;
    let pieces: Vec<&str> =
        r#"0|1|2|3|-|nil|[|]|{|}|(|#|#_|"|\|;|:| |é|:ok|:info|1e999|18446744073709551615|"#.split('|').collect();
    let mut texts = vec![(Rules::Set, JSON.to_owned()), (Rules::Set, EDN.to_owned())];
    texts.extend(samples().into_iter().map(|(rules, history, _)| (rules, export::edn(history.for_jepsen()))));
    let mut rng = StdRng::seed_from_u64(1);
    let mut judged = 0;
    for (rules, text) in texts.iter().cycle().take(ROUNDS) {
        let mut bytes = text.as_bytes().to_vec();
        for _ in 0..rng.random_range(1..4) {
            let from = rng.random_range(0..=bytes.len());
            let length = if rng.random_bool(0.1) { rng.random_range(0..300) } else { rng.random_range(0..3) };
            bytes.splice(from..bytes.len().min(from + length), pieces[rng.random_range(0..pieces.len())].bytes());
        }
        let text = String::from_utf8_lossy(&bytes);
        let mut log = Log::new(rules.model());
        text.lines().try_for_each(|line| log.push(0, 0, line)).ok();
        log.history.check(*rules, &mut 0).ok();
        match file::parse(rules.model(), &text) {
            Ok(history) => judged += usize::from(!verdict(history.check(*rules, &mut 0)).starts_with("UNKNOWN")),
            Err(refusal) => assert!(refusal.starts_with("line ") || refusal.starts_with("the file ends"), "{refusal}"),
        }
    }
    assert!((ROUNDS / 20..ROUNDS / 2).contains(&judged), "{judged}");
}

#[test]
fn each_of_jepsens_independent_sets_is_judged_by_itself() {
    let operation = |function: &str, asked: &str, answered: &str| {
        let line = |kind: &str, value: &str| format!("{{:type :{kind}, :f :{function}, :process 0, :value {value}}}\n");
        line("invoke", asked) + &line("ok", answered)
    };
    let adds = operation("add", "[1 7]", "[1 7]") + &operation("add", "[2 8]", "[2 8]");
    let text = adds + &operation("read", "[1 nil]", "[1 #{7}]") + &operation("read", "[2 nil]", "[2 #{}]");
    let sets = file::parse_sets(Model::Set, &text).unwrap();
    let judged = sets.iter().map(|(key, history)| (key.as_deref(), history.check(Rules::Set, &mut 0).is_ok()));
    assert_eq!(Vec::from_iter(judged), [(Some("1"), true), (Some("2"), false)]);
    assert!(file::parse_sets(Model::Set, &(text + &operation("add", "9", "9"))).is_err());

    let is_second_good = |text: String| file::parse_sets(Model::Set, &text).unwrap()[1].1.check(Rules::Set, &mut 0).is_ok();
    let first_add = operation("add", "[1 7]", "[1 7]");
    let early_read = operation("read", "[2 nil]", "[2 #{7}]");
    let rest = operation("add", "[2 8]", "[2 8]") + &operation("read", "[2 nil]", "[2 #{7 8}]");
    assert!(is_second_good(format!("{early_read}{first_add}{rest}")), "old data");
    assert!(!is_second_good(format!("{first_add}{early_read}{rest}")), "an element of the other set");

    let refused = file::parse_sets(Model::Set, &(first_add + &operation("read", "nil", "[1 #{7}]"))).err();
    assert!(refused.is_some_and(|cause| cause.starts_with("line 4: the read answers with a key")));
}
