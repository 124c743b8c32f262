//! Label selectors, parsed once: scheduling asks them millions of times.

use std::fmt::Write as _;

use balsa_api::selector::{Operator, Requirement};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::LabelSelector;

use super::labels::Labelled;

/// Conditions on labels, all of which must hold; none: everything matches.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Selector {
    requirements: Vec<Requirement>,
}

impl Selector {
    /// Parses one; `None` where it is malformed, which matches nothing.
    pub fn new(selector: &LabelSelector) -> Option<Self> {
        Some(Self { requirements: balsa_api::pod::selector_requirements(selector)? })
    }

    /// One more condition: the label has this value, or (`NotIn`) another or none.
    pub fn with(mut self, key: &str, operator: fn(Vec<String>) -> Operator, value: &str) -> Self {
        let added = Requirement { key: key.to_owned(), operator: operator(vec![value.to_owned()]) };
        if !self.requirements.contains(&added) {
            self.requirements.push(added);
        }
        self
    }

    /// Both sets of conditions.
    pub fn and(mut self, other: Self) -> Self {
        for requirement in other.requirements {
            if !self.requirements.contains(&requirement) {
                self.requirements.push(requirement);
            }
        }
        self
    }

    /// Whether everything matches.
    pub fn is_empty(&self) -> bool {
        self.requirements.is_empty()
    }

    /// The conditions.
    pub fn requirements(&self) -> &[Requirement] {
        &self.requirements
    }

    /// Whether labels fulfil all conditions.
    pub fn matches(&self, labels: &impl Labelled) -> bool {
        self.requirements.iter().all(|requirement| requirement.matches(labels.value(&requirement.key)))
    }

    /// Adds all of it to a text: equal selectors give equal texts, different ones different texts.
    pub fn describe(&self, text: &mut String) {
        for Requirement { key, operator } in &self.requirements {
            word(text, key);
            let (sign, values): (char, &[String]) = match operator {
                Operator::In(values) => ('=', values),
                Operator::NotIn(values) => ('!', values),
                Operator::Exists => ('e', &[]),
                Operator::DoesNotExist => ('d', &[]),
                Operator::GreaterThan(bound) => {
                    let _ = write!(text, ">{bound}");
                    ('g', &[])
                }
                Operator::LessThan(bound) => {
                    let _ = write!(text, "<{bound}");
                    ('l', &[])
                }
            };
            text.push(sign);
            values.iter().for_each(|value| word(text, value));
            text.push(';');
        }
    }
}

/// Adds a word so that it cannot be taken for two, or for a part of one.
pub fn word(text: &mut String, word: &str) {
    let _ = write!(text, "{}:{word}", word.len());
}

/// Whether a selector as objects carry it, parsed, takes these labels: an absent or malformed one takes none.
pub fn matches(selector: Option<&Selector>, labels: &impl Labelled) -> bool {
    selector.is_some_and(|selector| selector.matches(labels))
}
