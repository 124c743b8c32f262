//! Mistakes that stand in a pod's specification or in what it refers to. They are found whatever its output says.
//!
//! A mistake that may be harmless is a cause only if the container is in trouble. Otherwise it is a note.

use std::cell::RefCell;

use balsa_api::pod::expand::expand;
use balsa_api::quantity::Quantity;

use super::POD;
use crate::upstream;
use crate::why::container::Container;
use crate::why::engine::{Check, Rule, rule};
use crate::why::finding::{Finding, Severity};
use crate::why::references;
use crate::why::traffic::calls::{self, Call};
use crate::why::trouble::Trouble;

pub const VARIABLE: Rule = rule("unexpanded-variable", POD, "", Check::Container(unexpanded_variable));
pub const NEWLINE: Rule = rule("secret-newline", POD, "", Check::Container(secret_newline));
pub const MEMORY_UNIT: Rule = rule("memory-unit", POD, "", Check::Container(memory_unit));

/// No container can start with so few bytes, so a limit below this lacks its unit, or has `m` for `Mi`.
const LEAST_MEMORY: i64 = 1 << 16;

/// A `$(NAME)` in a variable's value, where no earlier variable has that name.
struct Unexpanded<'a> {
    user: &'a str,
    name: String,
    is_defined_later: bool,
}

impl Unexpanded<'_> {
    fn reason(&self) -> String {
        let place = if self.is_defined_later { "is defined only after it" } else { "is not defined" };
        format!("the variable {} refers to $({}), which {place}, so it is not expanded", self.user, self.name)
    }

    fn remedy(&self) -> String {
        format!("define {} earlier in env", self.name)
    }
}

fn unexpanded<'a>(container: &Container<'a>) -> Vec<Unexpanded<'a>> {
    let all = list!(container.spec.env);
    let mut found = Vec::new();
    for (index, user) in all.iter().enumerate() {
        let names = RefCell::new(Vec::new());
        expand(text!(user.value), |name| {
            names.borrow_mut().push(name.to_owned());
            None
        });
        for name in names.into_inner().into_iter().filter(|name| all[..index].iter().all(|earlier| earlier.name != *name)) {
            let is_defined_later = all[index + 1..].iter().any(|later| later.name == name);
            found.push(Unexpanded { user: &user.name, name, is_defined_later });
        }
    }
    found
}

fn unexpanded_variable(container: &Container) -> Option<Finding> {
    let all = unexpanded(container);
    for found in &all {
        if let Some((trouble, line)) = Trouble::said(container, |line| line.contains(&format!("$({})", found.name))) {
            return Some(trouble.because(container, &line, &found.reason()).remedy(found.remedy()));
        }
    }
    // A name that `env` lacks may be a shell's command. And `envFrom`, which comes first, may define any name.
    let found = all.iter().find(|found| found.is_defined_later).filter(|_| list!(container.spec.env_from).is_empty())?;
    let is_in_name = |call: &Call| call.word(container.cx).contains("$(") && call.series.has_failed_last();
    let finding = match Trouble::of(container) {
        Some(trouble) => {
            let finding = problem!("{}, probably because {}{}", trouble.symptom, found.reason(), Trouble::clause(container));
            trouble.explained(container, finding.likely())
        }
        None => {
            let is_harmless = container.is_ready() && !calls::of(container.cx, container.pod).iter().any(is_in_name);
            problem!("in {container}, {}", found.reason())
                .lowered(is_harmless || container.running_since().is_none(), Severity::Note)
        }
    };
    Some(finding.remedy(found.remedy()))
}

fn is_of_other_kind(line: &str) -> bool {
    let kinds = [upstream::is_network_error, upstream::is_missing_file, upstream::is_locked, upstream::is_heap_exhausted];
    kinds.iter().any(|is_of_kind| is_of_kind(line))
}

fn secret_newline(container: &Container) -> Option<Finding> {
    let (key, secret) = references::ending_with_newline(container.cx, container.pod, container.spec)?;
    let reason = format!("the value of {key} in {secret} ends with a newline");
    let finding = match Trouble::said(container, upstream::is_refused_login) {
        Some((trouble, line)) => trouble.because(container, &line, &reason).blaming(Some(secret)),
        // Programs word it in many ways, such as an invalid header. Errors of these kinds have rules of their own.
        None => match Trouble::of(container) {
            Some(trouble) if !trouble.lines.iter().any(|line| is_of_other_kind(line)) => {
                let finding = problem!("{}, probably because {reason}{}", trouble.symptom, Trouble::clause(container));
                trouble.explained(container, finding.likely()).blaming(Some(secret))
            }
            _ => note!("in {container}, {reason}"),
        },
    };
    Some(finding.remedy("encode it with `echo -n`, or use stringData"))
}

fn memory_unit(container: &Container) -> Option<Finding> {
    let limit = &map!(container.spec.resources.limits).get("memory")?.0;
    let bytes = Quantity::lenient(limit).units();
    if !(1..LEAST_MEMORY).contains(&bytes) {
        return None;
    }
    let meaning = if limit.ends_with('m') { "m means thousandths of a byte" } else { "that is a number of bytes" };
    let finding = problem!("{container} has a memory limit of {limit}, and {meaning}");
    // An engine may not enforce it.
    Some(finding.remedy("write the limit with the unit Mi or Gi").lowered(container.running_since().is_some(), Severity::Note))
}
