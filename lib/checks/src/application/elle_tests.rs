//! Compares verdicts with those that the tests of Elle and elle-cli expect. Their cases are under another licence, so they are
//! read from checkouts: `BALSA_TEST_ELLE` names one of jepsen-io/elle, and `BALSA_TEST_ELLE_CLI` one of ligurio/elle-cli.

use std::collections::HashMap;
use std::path::{Path, PathBuf};

use super::edn::Reader;
use super::*;

fn checkout(variable: &str) -> Option<PathBuf> {
    let folder = std::env::var_os(variable).map(PathBuf::from);
    if folder.is_none() {
        balsa_skip::skip(format!("{variable} does not name a checkout"));
    }
    folder
}

fn load(path: &Path, model: Model) -> History {
    file::parse(model, &std::fs::read_to_string(path).unwrap()).unwrap()
}

fn items(form: &Value) -> &[Value] {
    form.as_array().map_or(&[], Vec::as_slice)
}

/// Elle's tests write `ax1ry23` for "append 1 to x, and read [2, 3] from y".
fn steps(text: &str) -> Value {
    let step = |(at, name): (usize, &str)| {
        let digits: Vec<u32> = text[at + 2..].chars().map_while(|digit| digit.to_digit(10)).collect();
        let key = &text[at + 1..at + 2];
        if name == "a" { json!(["append", key, digits[0]]) } else { json!(["r", key, digits]) }
    };
    text.match_indices(['a', 'r']).map(step).collect()
}

/// The completed transactions that a form spells out.
fn completions(form: &Value) -> Vec<Value> {
    let spelled = |process: &Value, kind: &str, text: &str| json!({"process": process, "type": kind, "value": steps(text)});
    match items(form) {
        [] if form["value"].is_array() && form["type"] != "invoke" => vec![form.clone()],
        [name, Value::String(text)] if name == "op" => vec![spelled(&json!(0), "ok", text)],
        [name, process, Value::String(kind), Value::String(text)] if name == "op" => vec![spelled(process, kind, text)],
        [name, _, Value::Array(texts)] if name == "mapcat" => {
            texts.iter().flat_map(|text| completions(&json!(["op", text]))).collect()
        }
        forms => forms.iter().flat_map(completions).collect(),
    }
}

/// They run one after the other.
fn history(completions: &[Value]) -> History {
    let call = |end: &Value| json!({"type": "invoke", "process": end["process"], "value": end["value"]});
    file::parse(Model::ListAppend, &completions.iter().map(|end| format!("{} {end}", call(end))).collect::<String>()).unwrap()
}

fn anomalies(checked: &Checked) -> &[String] {
    if let Err(Problem::Violated(example)) = checked { &example.anomalies } else { &[] }
}

/// Compares a result with one that Elle expects for some options.
fn compare(history: &History, options: &Value, expected: &Value) -> Result<(), String> {
    // Without a level, the options name the anomalies that count.
    let family: Vec<&str> = match options["anomalies"][0].as_str() {
        Some("G1") => vec!["G0", "G1a", "G1b", "G1c"],
        Some("G2") => vec!["G-single", "G-nonadjacent", "G2-item"],
        other => other.into_iter().collect(),
    };
    let default = if family.is_empty() { Isolation::StrictSerializable } else { Isolation::Serializable };
    let isolation = items(&options["consistency-models"]).last().map_or(default, |name| Isolation::deserialize(name).unwrap());
    let checked = transactions::check(history, isolation);
    let found = anomalies(&checked);
    let valid = match &checked {
        Err(Problem::Undecided(_)) => json!("unknown"),
        _ => json!(!found.iter().any(|name| family.is_empty() || family.contains(&name.as_str()))),
    };
    // Balsa cannot be told to overlook an anomaly, so it has a verdict where Elle then lacks evidence.
    let is_overlooked = !family.is_empty() && expected["valid?"] == "unknown" && !found.is_empty() && valid == true;
    let mut names = items(&expected["anomaly-types"]).iter().filter_map(Value::as_str).filter(|name| !name.starts_with("empty"));
    let has_names = names.all(|name| found.iter().any(|own| own.replace("-item", "") == name.replace("-item", "")));
    if (valid == expected["valid?"] || is_overlooked) && has_names {
        return Ok(());
    }
    Err(format!("{options}: expected {} {}, found {valid} {found:?}", expected["valid?"], expected["anomaly-types"]))
}

#[derive(Clone, Default)]
struct Scope<'a> {
    bindings: HashMap<&'a str, &'a Value>,
    completions: Vec<Value>,
}

impl<'a> Scope<'a> {
    fn resolve(&self, form: &'a Value) -> &'a Value {
        let form = form.as_str().and_then(|name| self.bindings.get(name)).copied().unwrap_or(form);
        if form[0] == "->" { &form[1] } else { form }
    }

    /// A result for each assertion in a form that is about a verdict or an anomaly.
    fn assertions(&self, form: &'a Value) -> Vec<Result<(), String>> {
        match items(form) {
            [name, bindings, body @ ..] if name == "let" => {
                let mut inner = self.clone();
                inner.bindings.extend(items(bindings).chunks(2).filter_map(|pair| Some((pair[0].as_str()?, pair.get(1)?))));
                inner.completions.extend(completions(bindings));
                body.iter().flat_map(|form| inner.assertions(form)).collect()
            }
            [name, expected, call] if name == "=" => {
                let expected = self.resolve(expected);
                let call = self.resolve(call);
                let all = [self.completions.clone(), completions(call)].concat();
                let family: &[&str] = match call[0].as_str() {
                    Some("c") => return vec![compare(&history(&all), &call[1], expected)],
                    Some("g1a-cases") => &["G1a"],
                    Some("g1b-cases") => &["G1b"],
                    Some("internal-cases") => &["internal", "future-read"],
                    _ => return Vec::new(),
                };
                let is_expected = !expected.is_null() && *expected != json!({});
                let check = |part: &[Value]| {
                    let checked = transactions::check(&history(part), Isolation::Serializable);
                    let is_found = anomalies(&checked).iter().any(|name| family.contains(&name.as_str()));
                    if is_found == is_expected { Ok(()) } else { Err(format!("{family:?} in {part:?}: {is_found}")) }
                };
                // Internal anomalies are within one transaction, and those cases reuse their elements.
                all.chunks(if family.contains(&"internal") { 1 } else { usize::MAX }).map(check).collect()
            }
            forms => forms.iter().flat_map(|form| self.assertions(form)).collect(),
        }
    }
}

#[test]
#[ignore = "needs a checkout of Elle"]
fn the_list_append_cases_of_elle_get_its_verdicts() {
    let Some(folder) = checkout("BALSA_TEST_ELLE") else { return };
    // Without Clojure's quotes, the source reads as EDN.
    let source = std::fs::read_to_string(folder.join("test/elle/list_append_test.clj")).unwrap().replace(" '[", " [");
    let mut reader = Reader { rest: &source };
    let mut results = Vec::new();
    while reader.peek().is_some() {
        let form = reader.value().unwrap();
        let text = form.to_string();
        let name = if form[1] == "^:perf" { &form[2] } else { &form[1] };
        if form[0] != "deftest" {
            continue;
        }
        if ["sim/run", r#"["range""#, r#"["gen"]"#].iter().any(|sign| text.contains(sign)) {
            eprintln!("{name}: left out, since Clojure code generates its history");
            continue;
        }
        let own = Scope::default().assertions(&form);
        eprintln!("{name}: {} compared", own.len());
        results.extend(own.into_iter().map(|result| result.map_err(|difference| format!("{name}: {difference}"))));
    }
    let files = [
        ("paper-example", Isolation::Serializable, false),
        ("si-without-g-single", Isolation::SnapshotIsolation, true),
        ("si-without-g-single", Isolation::RepeatableRead, false),
        ("huge-scc", Isolation::Serializable, true),
        ("huge-scc", Isolation::StrongSnapshotIsolation, false),
        ("huge-scc", Isolation::StrictSerializable, false),
    ];
    for (name, isolation, is_valid) in files {
        let history = load(&folder.join(format!("histories/{name}.edn")), Model::ListAppend);
        let result = compare(&history, &json!({"consistency-models": [isolation]}), &json!({"valid?": is_valid}));
        results.push(result.map_err(|difference| format!("{name}: {difference}")));
    }
    let differences: Vec<&String> = results.iter().filter_map(|result| result.as_ref().err()).collect();
    eprintln!("{} compared in all", results.len());
    assert!(results.len() >= 60 && differences.is_empty(), "{differences:#?}");
}

#[test]
#[ignore = "needs a checkout of elle-cli"]
fn the_histories_of_elle_cli_get_its_verdicts() {
    let Some(folder) = checkout("BALSA_TEST_ELLE_CLI") else { return };
    let script = std::fs::read_to_string(folder.join("test.sh")).unwrap().replace('"', "");
    let mut compared = 0;
    for line in script.lines() {
        let ["run_test", code, "--model", model, path, flags @ ..] = &line.split_whitespace().collect::<Vec<_>>()[..] else {
            continue;
        };
        let rules = match (*model, flags) {
            ("cas-register", []) => Rules::Register { cas: true },
            ("set", []) => Rules::Set,
            ("list-append", []) => Rules::ListAppend(Isolation::StrictSerializable),
            ("list-append", ["--consistency-models", name]) => Rules::ListAppend(Isolation::deserialize(json!(name)).unwrap()),
            _ => continue,
        };
        let checked = load(&folder.join(path), rules.model()).check(rules, &mut 0);
        eprintln!("{path}: {:?}", checked.as_ref().map_err(Problem::reason));
        assert!(matches!((*code, checked), ("0", Ok(())) | ("1", Err(Problem::Violated(_)))), "{line}");
        compared += 1;
    }
    assert!(compared >= 12, "{compared}");
}
