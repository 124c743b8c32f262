//! An experiment as YAML that can be edited. Rounds and replays run from its text, so a printed file is what has run. Pure.

use std::time::Duration;

use anyhow::{Result, ensure};
use serde_yaml_ng::{Mapping, Value};

use crate::experiment::Experiment;
use crate::fault::Fault;
use crate::pods::{By, Pick, Pods};
use crate::target::Target;
use crate::values::word;

#[derive(Debug, Clone)]
pub struct Document(pub Value);

/// `5s`, `1500ms`
pub fn span(duration: Duration) -> Value {
    let text =
        if duration.subsec_millis() == 0 { format!("{}s", duration.as_secs()) } else { format!("{}ms", duration.as_millis()) };
    text.into()
}

pub fn map<'a>(fields: impl IntoIterator<Item = (&'a str, Value)>) -> Value {
    Mapping::from_iter(fields.into_iter().map(|(name, value)| (name.into(), value))).into()
}

fn target(target: &Target) -> Value {
    match target {
        Target::Pods(Pods { by: By::Owner(owner), pick: Some(Pick::Number(count)), .. }) => {
            map([("owner", owner.to_string().into()), ("pick", (*count).into())])
        }
        Target::Pods(Pods { by: By::Labels(labels), pick: Some(Pick::Number(count)), .. }) => {
            map([("pods", labels.0.as_str().into()), ("pick", (*count).into())])
        }
        _ => target.to_string().into(),
    }
}

/// With the options that schedules draw.
fn drawn(fault: &Fault) -> Value {
    let fields = [
        ("at", Some(span(fault.at.0))),
        ("fault", Some(word(&fault.kind).into())),
        ("target", fault.target.as_ref().map(target)),
        ("from", fault.from.as_ref().map(target)),
        ("by", fault.by.map(|by| format!("{}ms", by.0).into())),
        ("percent", fault.percent.map(|percent| percent.0.into())),
        ("every", fault.every.map(|every| span(every.0))),
        ("for", fault.duration.map(|duration| span(duration.0))),
    ];
    map(fields.into_iter().filter_map(|(name, value)| Some((name, value?))))
}

impl Document {
    pub fn of(experiment: &Experiment) -> Result<Self> {
        let mut document = Self(serde_yaml_ng::from_str(&experiment.source)?);
        if experiment.source.is_empty() {
            document.set_drawn(experiment.duration.0, &experiment.faults);
        }
        if let Some(namespace) = &experiment.namespace {
            document.0["namespace"] = namespace.0.as_str().into();
        }
        let copy = Experiment::parse_for_search("", serde_yaml_ng::to_string(&document.0)?.as_bytes())?;
        ensure!(
            experiment.source.is_empty() || (copy.checks == experiment.checks && copy.faults == experiment.faults),
            "{} would change when it is rewritten: put quotes around words that look like numbers, such as 1.10",
            experiment.name
        );
        Ok(document)
    }

    pub fn set_drawn(&mut self, duration: Duration, faults: &[Fault]) {
        self.0["for"] = span(duration);
        self.0["faults"] = faults.iter().map(drawn).collect();
    }

    pub fn experiment(&self, name: &str) -> Result<Experiment> {
        Experiment::parse(name, serde_yaml_ng::to_string(&self.0)?.as_bytes())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::values::Span;

    #[test]
    fn a_random_run_becomes_a_file_with_the_same_faults() {
        let duration = Duration::from_secs(120);
        let faults = crate::schedule::draw(1, duration, &[], &[]).unwrap();
        let random = Experiment { duration: Span(duration), faults, ..Experiment::default() };
        let written = Vec::from_iter(random.faults.iter().map(|fault| Fault { is_optional: false, ..fault.clone() }));
        assert_eq!(Document::of(&random).unwrap().experiment("a").unwrap().faults, written);
    }

    #[test]
    fn a_command_is_never_rewritten_into_another() {
        let rewritten = |word: &str| {
            let text = format!("checks: [{{exec: {{pod: a, command: [echo, {word}]}}}}]");
            Document::of(&Experiment::parse_for_search("a", text.as_bytes()).unwrap())
        };
        assert!(["'1.10'", "5", "true", r#""a\n b: #\u2028""#].iter().all(|word| rewritten(word).is_ok()));
        assert!(rewritten("1.10").unwrap_err().to_string().contains("put quotes"));
    }
}
