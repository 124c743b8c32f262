//! A history for other checkers: Jepsen's EDN, one entry per line, and JSON in the shape of porcupine's `Operation`.

use std::collections::HashMap;

pub use balsa_checks_list::transactions::Completion;
use serde_json::{Value, json};

use super::{Answer, Call, Compare, Event, Op, Outcome};

/// An operation as both formats need it. Times are microseconds.
pub struct Exported {
    pub client: usize,
    pub function: &'static str,
    pub input: Value,
    pub output: Value,
    pub called: u64,
    /// With [`Completion::Info`], when the client gave up.
    pub returned: u64,
    pub completion: Completion,
    /// The replica that the client used.
    pub node: Option<String>,
    pub error: Option<String>,
}

fn to_edn(value: &Value) -> String {
    let key = |name: &str| {
        let is_word = !name.is_empty() && name.chars().all(|c| c.is_ascii_alphabetic());
        if is_word { format!(":{name}") } else { Value::from(name).to_string() }
    };
    match value {
        Value::Null => "nil".to_owned(),
        Value::Array(items) => format!("[{}]", items.iter().map(to_edn).collect::<Vec<_>>().join(" ")),
        Value::Object(fields) => {
            let fields: Vec<String> = fields.iter().map(|(name, value)| format!("{} {}", key(name), to_edn(value))).collect();
            format!("{{{}}}", fields.join(", "))
        }
        scalar => scalar.to_string(),
    }
}

/// Elle needs the names of a transaction's steps as keywords: `[[:append 1 2] [:r 1 nil]]`.
fn steps_to_edn(steps: &[Value]) -> String {
    let step = |step: &Value| format!("[:{} {} {}]", step[0].as_str().unwrap_or_default(), to_edn(&step[1]), to_edn(&step[2]));
    format!("[{}]", steps.iter().map(step).collect::<Vec<_>>().join(" "))
}

/// A fault, for the entries of Jepsen's process `:nemesis`. Its times are those of the run.
pub struct Nemesis {
    pub label: String,
    pub from: u64,
    pub to: u64,
}

pub fn edn(operations: impl IntoIterator<Item = impl Into<Exported>>) -> String {
    edn_of_run(operations.into_iter().map(Into::into).collect(), 0, &[])
}

/// `{:index 7, :time 1200000, :process 1, :type :invoke, :f :txn, :value {…}}`, in the order of `:time`. That is in nanoseconds
/// since `origin`, the start of the run. As Jepsen requires, a client goes on as a new process after an `:info`.
pub fn edn_of_run(mut operations: Vec<Exported>, origin: u64, faults: &[Nemesis]) -> String {
    operations.sort_by_key(|operation| operation.called);
    let clients = operations.iter().map(|operation| operation.client + 1).max().unwrap_or(0);
    let last_call = operations.last().map_or(0, |last| last.called);
    let mut processes = HashMap::new();
    let mut entries = Vec::new();
    for operation @ Exported { client, function, input, output, called, returned, completion, .. } in &operations {
        let process = processes.entry(client).or_insert(*client);
        let fields = |kind: &str, value: &Value| {
            let value =
                value.as_array().filter(|_| *function == "txn").map_or_else(|| to_edn(value), |steps| steps_to_edn(steps));
            let mut fields = format!(":process {process}, :type :{kind}, :f :{function}, :value {value}");
            fields.extend(operation.node.iter().map(|node| format!(", :node {}", json!(node))));
            fields.extend(operation.error.iter().filter(|_| kind != "invoke").map(|error| format!(", :error {}", json!(error))));
            fields
        };
        entries.push((*called, fields("invoke", input)));
        entries.push(match completion {
            Completion::Ok => (*returned, fields("ok", output)),
            Completion::Fail => (*returned, fields("fail", input)),
            Completion::Info => (*returned.min(&last_call), fields("info", input)),
        });
        if *completion == Completion::Info {
            *process += clients;
        }
    }
    for Nemesis { label, from, to } in faults {
        // Jepsen's plots expect two entries for each: its invocation and its completion.
        for (function, at) in [("start", from), ("start", from), ("stop", to), ("stop", to)] {
            entries.push((origin + at, format!(":process :nemesis, :type :info, :f :{function}, :value {}", json!(label))));
        }
    }
    entries.sort_by_key(|(at, _)| *at);
    let line = |(index, (at, fields)): (usize, (u64, String))| {
        format!("{{:index {index}, :time {}, {fields}}}\n", (i128::from(at) - i128::from(origin)) * 1000)
    };
    entries.into_iter().enumerate().map(line).collect()
}

/// An operation with an unknown outcome returns after all others, with the output `null`.
pub fn porcupine(operations: impl IntoIterator<Item = impl Into<Exported>>) -> String {
    let operations: Vec<Exported> = operations.into_iter().map(Into::into).collect();
    let known = |operation: &Exported| (operation.completion != Completion::Info).then_some(operation.returned);
    let end = operations.iter().map(|operation| known(operation).unwrap_or(operation.called)).max().unwrap_or(0) + 1;
    let line = |operation: &Exported| {
        let (Exported { client, called, input, output, .. }, returned) = (operation, known(operation).unwrap_or(end));
        format!(r#"{{"ClientId":{client},"Call":{called},"Input":{input},"Return":{returned},"Output":{output}}}"#)
    };
    format!("[{}]\n", operations.iter().map(line).collect::<Vec<_>>().join(",\n"))
}

impl From<&Event> for Exported {
    fn from(event: &Event) -> Self {
        let (function, input) = call(&event.call);
        let (completion, output) = match &event.outcome {
            Outcome::Done { revision, succeeded, answers } => {
                let answers: Value = answers.iter().map(answer).collect();
                (Completion::Ok, json!({"revision": revision, "succeeded": succeeded, "answers": answers}))
            }
            Outcome::Refused => (Completion::Fail, json!({"refused": true})),
            Outcome::Unknown => (Completion::Info, Value::Null),
        };
        Self {
            client: event.client,
            function,
            input,
            output,
            called: event.called,
            returned: event.returned,
            completion,
            node: None,
            error: None,
        }
    }
}

fn call(call: &Call) -> (&'static str, Value) {
    let comparison = |compare: &Compare| match compare {
        Compare::Modified(key, revision) => json!({"key": key, "modified": revision}),
        Compare::Value(key, value) => json!({"key": key, "value": value}),
    };
    let op = |op: &Op| match op {
        Op::Put { key, value, lease } => json!({"put": key, "value": value, "lease": lease}),
        Op::Delete { from, to } => json!({"delete": from, "to": to}),
        Op::Range { from, to } => json!({"range": from, "to": to}),
    };
    match call {
        Call::Txn { compare, then, otherwise } => {
            let [then, otherwise] = [then, otherwise].map(|ops| ops.iter().map(op).collect::<Value>());
            ("txn", json!({"compare": compare.iter().map(comparison).collect::<Value>(), "then": then, "else": otherwise}))
        }
        Call::Grant(lease) => ("grant", json!({"grant": lease})),
        Call::Revoke(lease) => ("revoke", json!({"revoke": lease})),
        Call::Expire(lease) => ("expire", json!({"expire": lease})),
    }
}

fn answer(answer: &Answer) -> Value {
    match answer {
        Answer::Put => json!("put"),
        Answer::Deleted(count) => json!({"deleted": count}),
        Answer::Range(keys) => keys
            .iter()
            .map(|(key, super::Seen { value, create, modified, version, lease })| {
                json!({"key": key, "value": value, "create": create, "modified": modified, "version": version, "lease": lease})
            })
            .collect(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn history() -> [Event; 2] {
        let put = Call::one(Op::Put { key: "k".into(), value: "a\"".into(), lease: 0 });
        [
            Event { client: 0, call: put, called: 1, returned: u64::MAX, outcome: Outcome::Unknown },
            Event { client: 0, call: Call::Grant(7), called: 2, returned: 3, outcome: Outcome::Refused },
        ]
    }

    #[test]
    fn a_client_is_a_new_process_after_an_unknown_outcome() {
        let put = r#":f :txn, :value {:compare [], :else [], :then [{:lease 0, :put "k", :value "a\""}]}}"#;
        let expected = [
            format!("{{:index 0, :time 1000, :process 0, :type :invoke, {put}"),
            format!("{{:index 1, :time 2000, :process 0, :type :info, {put}"),
            "{:index 2, :time 2000, :process 1, :type :invoke, :f :grant, :value {:grant 7}}".to_owned(),
            "{:index 3, :time 3000, :process 1, :type :fail, :f :grant, :value {:grant 7}}".to_owned(),
        ];
        assert_eq!(edn(&history()).lines().collect::<Vec<_>>(), expected);
    }

    #[test]
    fn faults_and_operations_have_the_clock_of_the_run() {
        let fault = Nemesis { label: "kill db".to_owned(), from: 0, to: 5 };
        let text = edn_of_run(history().iter().map(Into::into).collect(), 2, &[fault]);
        assert!(text.starts_with("{:index 0, :time -1000, :process 0, :type :invoke"), "{text}");
        assert!(
            text.ends_with("{:index 7, :time 5000, :process :nemesis, :type :info, :f :stop, :value \"kill db\"}\n"),
            "{text}"
        );
    }

    #[test]
    fn an_unknown_outcome_returns_after_all_others() {
        let operations: Value = serde_json::from_str(&porcupine(&history())).unwrap();
        assert_eq!([&operations[0]["Return"], &operations[1]["Return"]], [4, 3]);
    }
}
