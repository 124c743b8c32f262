//! Gives the history of a list to the checker that the labs use too, and words its finding.

use balsa_checks_list::{self as checker, Anomaly, Cause, Kind};
use serde_json::Value;

use super::{Access, Completion, Function, History};
use crate::record::Micros;
use crate::{Checked, Operation, Problem};

/// How many of its last elements are shown of a list.
const SHOWN: usize = 5;

fn text(value: &Value) -> String {
    format!("{:.20}", value.to_string())
}

/// `[… 7, 8, 9]`
fn end_of(values: &[Value]) -> String {
    let (hidden, shown) = values.split_at(values.len().saturating_sub(SHOWN));
    format!("[{}{}]", if hidden.is_empty() { "" } else { "… " }, shown.iter().map(text).collect::<Vec<_>>().join(", "))
}

fn checked(access: &Access) -> checker::Operation<'_, Value> {
    let kind = if access.function == Function::Read { Kind::Read(access.elements()) } else { Kind::Append(&access.value) };
    checker::Operation { kind, called: access.called, returned: (access.completion == Completion::Ok).then_some(access.returned) }
}

pub(super) fn check(history: &History, healed: Micros, cases: &mut usize) -> Checked {
    let old = history.old_elements().iter().map(|value| Access {
        client: 0,
        function: Function::Append,
        key: Value::Null,
        value: value.clone(),
        called: 0,
        returned: 0,
        completion: Completion::Info,
    });
    // They come first, so that a client's append of the same value takes their place.
    let old: Vec<Access> = old.collect();
    let accesses: Vec<&Access> = old.iter().chain(&history.accesses).filter(|one| one.completion != Completion::Fail).collect();
    let succeeded = || accesses.iter().filter(|access| access.completion == Completion::Ok);
    *cases = succeeded().count();
    let Err(Anomaly { read, cause }) = checker::check(&accesses.iter().map(|access| checked(access)).collect::<Vec<_>>()) else {
        let undecided = |reason: &str| Problem::Undecided(reason.to_owned());
        history.final_read(healed).ok_or_else(|| undecided("no read succeeded after the last fault"))?;
        let append = succeeded().find(|access| access.function == Function::Append);
        return append.map(drop).ok_or_else(|| undecided("no write was acknowledged"));
    };
    let value = |index: usize| text(&accesses[index].value);
    let (reason, others) = match cause {
        Cause::Phantom { at } => (
            format!("{} was read, but no client had appended it, or that had failed", text(&accesses[read].elements()[at])),
            vec![],
        ),
        Cause::Duplicate { append } => (format!("{} was appended once, but is in the list twice", value(append)), vec![append]),
        Cause::Lost { append } => {
            (format!("a read lacks {}, which was acknowledged before it began", value(append)), vec![append])
        }
        Cause::Reordered { earlier, later } => {
            let (first, second) = (value(earlier), value(later));
            (format!("{first} was acknowledged before {second} was sent, but does not precede it"), vec![earlier, later])
        }
        Cause::Contradicts { other } => {
            ("a read lacks what an earlier one has returned, or has another order".to_owned(), vec![other])
        }
    };
    let shown = others.into_iter().filter(|index| *index >= old.len()).chain([read]).map(|index| match accesses[index] {
        read if read.function == Function::Read => {
            Operation { text: format!("read → {}", end_of(read.elements())), ..history.operation(read) }
        }
        append => history.operation(append),
    });
    Err(Problem::violated(reason, shown))
}
