//! Gives the history of a list to the checker that the labs use too, and words its finding.

use balsa_checks_list::{self as checker, Anomaly, Cause, Kind};
use serde_json::Value;

use super::{Access, Completion, Function, History, short};
use crate::{Checked, Problem};

fn checked(access: &Access) -> checker::Operation<'_, Value> {
    let kind = if access.function == Function::Read { Kind::Read(access.elements()) } else { Kind::Append(&access.value) };
    checker::Operation { kind, called: access.called, returned: (access.completion == Completion::Ok).then_some(access.returned) }
}

pub(super) fn check(history: &History) -> Checked {
    let old = history.old_elements().map(|value| Access::new(0, Function::Append, value.clone(), 0));
    // They come first, so that a client's append of the same value takes their place.
    let old: Vec<Access> = old.collect();
    let accesses: Vec<&Access> = old.iter().chain(&history.accesses).filter(|one| one.completion != Completion::Fail).collect();
    let Err(Anomaly { read, cause }) = checker::check(&accesses.iter().map(|access| checked(access)).collect::<Vec<_>>()) else {
        return Ok(());
    };
    let value = |index: usize| short(&accesses[index].value);
    let (reason, others) = match cause {
        Cause::Phantom { at } => (
            format!("{} was read, but no client had appended it, or that had failed", short(&accesses[read].elements()[at])),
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
    let shown = others.into_iter().filter(|index| *index >= old.len()).chain([read]);
    Err(Problem::violated(history.with_replica(reason, accesses[read]), shown.map(|index| history.operation(accesses[index]))))
}
