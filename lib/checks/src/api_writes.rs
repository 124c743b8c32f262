//! Promise 1 at the apiservers, which retry their own requests to the store: a write takes effect once, and its answer is true.
//!
//! Each write carries a token that no other write has, so the observer's revisions show how often it was applied.

use std::collections::HashMap;

use crate::record::{ApiAnswer, ApiWrite, Change, Object, Record, Verb, short};
use crate::{Checked, Operation, Problem};

/// The changes by the token that they added. A deletion has the name of its object as its token.
fn effects(archive: &[Change]) -> HashMap<&str, Vec<&Change>> {
    let (mut effects, mut previous) = (HashMap::<_, Vec<_>>::new(), HashMap::<&str, &[String]>::new());
    let count = |tokens: &[String], token: &String| tokens.iter().filter(|other| *other == token).count();
    for change in archive {
        match &change.object {
            Object::Tokens(tokens) => {
                let before = previous.insert(&change.key, tokens).unwrap_or_default();
                // An occurrence is new if the version before had fewer up to it.
                for (_, token) in
                    tokens.iter().enumerate().filter(|(at, token)| count(&tokens[..=*at], token) > count(before, token))
                {
                    effects.entry(token.as_str()).or_default().push(change);
                }
            }
            Object::Deleted if previous.remove(change.key.as_str()).is_some() => {
                effects.entry(short(&change.key)).or_default().push(change);
            }
            _ => {}
        }
    }
    effects
}

fn writes(record: &Record) -> impl Iterator<Item = &ApiWrite> {
    record.api_writes.iter().flatten()
}

impl ApiWrite {
    fn what(&self) -> String {
        let Self { object, token, .. } = self;
        match self.verb {
            Verb::Create => format!("create {object} with {token}"),
            Verb::Patch => format!("append {token} to {object}"),
            Verb::Apply => format!("apply {token} to {object}"),
            Verb::Delete => format!("delete {object}"),
        }
    }

    fn operation(&self) -> Operation {
        let answer = match &self.answer {
            ApiAnswer::Done => "ok".to_owned(),
            ApiAnswer::Refused { code, reason } => format!("{code} {reason}"),
            ApiAnswer::Unknown => "outcome unknown".to_owned(),
        };
        Operation {
            lane: self.client.clone(), text: format!("{} → {answer}", self.what()), from: self.called, to: self.returned
        }
    }

    fn with_effects(&self, reason: String, changes: &[&Change]) -> Problem {
        let effect = |change: &&Change| match change.object {
            Object::Deleted => change.operation(format_args!("{} is deleted", short(&change.key))),
            _ => change.operation(format_args!("{} gets {}", short(&change.key), self.token)),
        };
        Problem::violated(reason, std::iter::once(self.operation()).chain(changes.iter().take(2).map(effect)))
    }
}

/// No write is applied twice, whatever its answer.
pub fn at_most_once(record: &Record, cases: &mut usize) -> Checked {
    let effects = effects(record.archive()?);
    for write in writes(record) {
        *cases += 1;
        if let Some(changes) = effects.get(write.token.as_str()).filter(|changes| changes.len() > 1) {
            return Err(write.with_effects(format!("one request was applied twice: {}", write.what()), changes));
        }
    }
    Ok(())
}

/// A write that succeeded was applied, and one that was refused was not.
pub fn answered_truly(record: &Record, cases: &mut usize) -> Checked {
    let effects = effects(record.archive()?);
    for write in writes(record).filter(|write| write.answer != ApiAnswer::Unknown) {
        *cases += 1;
        match (&write.answer, effects.get(write.token.as_str())) {
            (ApiAnswer::Done, None) => {
                let missing = Operation::at(write.returned, "store", "the recorded history has no such change");
                return Err(Problem::violated(
                    format!("an acknowledged request was lost: {}", write.what()),
                    [write.operation(), missing],
                ));
            }
            (ApiAnswer::Refused { .. }, Some(changes)) => {
                let reason = format!("a request was answered as failed although it was applied: {}", write.what());
                return Err(write.with_effects(reason, changes));
            }
            _ => {}
        }
    }
    Ok(())
}

/// An apply creates or changes its object, so in no order of the requests does it fail because the object exists.
pub fn applies_merge(record: &Record, cases: &mut usize) -> Checked {
    let applies = || writes(record).filter(|write| write.verb == Verb::Apply && write.answer != ApiAnswer::Unknown);
    for write in applies() {
        *cases += 1;
        if matches!(&write.answer, ApiAnswer::Refused { reason, .. } if reason == "AlreadyExists") {
            let winner = applies().find(|other| other.object == write.object && other.answer == ApiAnswer::Done);
            let reason = format!("an apply was refused because a concurrent one had created {}", write.object);
            return Err(Problem::violated(reason, winner.into_iter().chain([write]).map(ApiWrite::operation)));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::{fails, passes, write};

    /// Versions are `NAME TOKEN…`; a name alone is a deletion.
    fn record(writes: &[(Verb, &str, ApiAnswer)], versions: &[&str]) -> Record {
        let request = |(verb, token, answer): &(Verb, &str, ApiAnswer)| ApiWrite {
            client: "client".to_owned(),
            verb: *verb,
            object: "o".to_owned(),
            token: (*token).to_owned(),
            called: 1,
            returned: 2,
            answer: answer.clone(),
        };
        let mut record = Record { api_writes: Some(writes.iter().map(request).collect()), ..Record::default() };
        for version in versions {
            let (name, tokens) = version.split_once(' ').unwrap_or((version, ""));
            let object =
                if tokens.is_empty() { Object::Deleted } else { Object::Tokens(tokens.split(' ').map(str::to_owned).collect()) };
            write(&mut record, &format!("/registry/podtemplates/ns/{name}"), object);
        }
        record
    }

    fn refused(reason: &str) -> ApiAnswer {
        ApiAnswer::Refused { code: 409, reason: reason.to_owned() }
    }

    #[test]
    fn unknown_outcomes_may_be_applied_or_not() {
        let writes = [
            (Verb::Create, "a", ApiAnswer::Done),
            (Verb::Patch, "b", ApiAnswer::Unknown),
            (Verb::Patch, "c", ApiAnswer::Unknown),
            (Verb::Patch, "d", refused("Conflict")),
            (Verb::Apply, "e", ApiAnswer::Done),
            (Verb::Delete, "o", ApiAnswer::Done),
        ];
        for checker in [at_most_once, answered_truly, applies_merge] {
            passes(checker, &record(&writes, &["o a", "o a b", "o b e", "o"]));
        }
    }

    #[test]
    fn a_second_application_is_found_whatever_the_answer() {
        for answer in [ApiAnswer::Done, ApiAnswer::Unknown] {
            for versions in [["g1 a", "g1 a x", "g2 a"], ["o a", "o a x", "o a x a"], ["o a", "o x", "o a"], ["o a", "o", "o a"]]
            {
                fails(at_most_once, &record(&[(Verb::Create, "a", answer.clone())], &versions), "applied twice");
            }
        }
    }

    #[test]
    fn untrue_answers_are_found() {
        fails(answered_truly, &record(&[(Verb::Create, "a", refused("AlreadyExists"))], &["o a"]), "although it was applied");
        fails(answered_truly, &record(&[(Verb::Delete, "o", refused("NotFound"))], &["o a", "o"]), "although it was applied");
        fails(answered_truly, &record(&[(Verb::Patch, "b", ApiAnswer::Done)], &["o a"]), "was lost");
        let race = [(Verb::Apply, "a", ApiAnswer::Done), (Verb::Apply, "b", refused("AlreadyExists"))];
        fails(applies_merge, &record(&race, &["o a"]), "a concurrent one");
    }
}
