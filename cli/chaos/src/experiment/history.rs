//! The fields of a `history` check, with their defaults and limits. Pure.

use std::time::Duration;

use balsa_checks::application::{Isolation, Model, Rules};
use serde::Deserialize;

use crate::pods::{Fields, Labels, Name, Owner, Pods};
use crate::values::Span;
use crate::yaml::{Invalid, require};

const MAX_CLIENTS: u8 = 10;
/// How many clients run by default where the check is about conflicts between them.
const CONTENDERS: usize = 4;

/// A client of the user's database: a command in each of some pods, or without a command one pod's log.
#[derive(Debug, Clone, Default, PartialEq, Eq, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Client {
    pod: Option<Name>,
    pods: Option<Labels>,
    owner: Option<Owner>,
    container: Option<Name>,
    pub command: Vec<String>,
    every: Option<Span>,
    timeout: Option<Span>,
    model: Option<Model>,
    isolation: Option<Isolation>,
    cas: bool,
    clients: Option<u8>,
}

impl Client {
    pub fn pods(&self) -> Result<Pods, Invalid> {
        let Self { pod, pods, owner, container, .. } = self.clone();
        Fields { pod, pods, owner, container, ..Fields::default() }.try_into().map_err(|message| Invalid::new("", message))
    }

    pub fn rules(&self) -> Result<Rules, Invalid> {
        let model = self.model.ok_or_else(|| Invalid::new("", "it needs a `model`: register, set, list or list-append"))?;
        Rules::new(model, self.isolation, self.cas).map_err(|message| Invalid::new("", message))
    }

    pub fn every(&self) -> Duration {
        self.every.map_or(Duration::from_millis(50), |span| span.0)
    }

    pub fn timeout(&self) -> Duration {
        self.timeout.map_or(Duration::from_secs(5), |span| span.0)
    }

    /// Whether operations have to overlap for the check to find anything.
    pub fn needs_conflicts(&self) -> bool {
        self.cas || self.model == Some(Model::ListAppend)
    }

    /// How many copies of the command run in each of so many pods.
    pub fn copies(&self, pods: usize) -> usize {
        let default = if self.needs_conflicts() { CONTENDERS.div_ceil(pods.max(1)) } else { 1 };
        self.clients.map_or(default, usize::from)
    }

    pub fn validate(&self) -> Result<(), Invalid> {
        self.pods()?;
        for (field, span) in [("every", self.every), ("timeout", self.timeout)] {
            require(span.is_none_or(|span| span.0.as_millis() >= 10), field, "must be at least 10ms")?;
            require(span.is_none() || !self.command.is_empty(), field, "it needs a `command`")?;
        }
        self.rules()?;
        require(self.clients.is_none() || !self.command.is_empty(), "clients", "it needs a `command`")?;
        let is_allowed = self.clients.is_none_or(|clients| (1..=MAX_CLIENTS).contains(&clients));
        require(is_allowed, "clients", format_args!("must be from 1 to {MAX_CLIENTS}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_option_of_another_model_is_refused() {
        let refusal = |fields: &str| {
            let client: Client = serde_yaml_ng::from_str(&format!("{{pod: db, {fields}}}")).unwrap();
            client.validate().err().map(|invalid| invalid.message).unwrap_or_default()
        };
        assert_eq!(refusal("model: list-append, isolation: read-committed"), "");
        assert_eq!(refusal("model: register, cas: true"), "");
        assert!(refusal("model: list-append").contains("needs an `isolation`"));
        assert!(refusal("model: list, isolation: serializable").contains("only to the model list-append"));
        assert!(refusal("model: set, cas: true").contains("only to the model register"));
    }
}
