//! What one run leaves for the oracle. Pure.

use std::collections::BTreeSet;

use balsa_api::cidr::Cidr;
use balsa_api::cursor::text;
use balsa_api::meta::split_api_version;
use balsa_checks::record::Micros;
use balsa_process::api_fault::{Action, Write};
use serde_json::Value;

/// A kind of object.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Resource {
    pub api_version: String,
    pub plural: String,
}

impl Resource {
    /// `secrets`, `deployments.apps`
    pub fn name(&self) -> String {
        match split_api_version(&self.api_version) {
            ("", _) => self.plural.clone(),
            (group, _) => format!("{}.{group}", self.plural),
        }
    }

    pub fn is_built_in(&self) -> bool {
        let (group, version) = split_api_version(&self.api_version);
        balsa_api::kinds::find(group, version, &self.plural).is_some()
    }
}

/// An object, by its real name.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Identity {
    pub resource: Resource,
    pub namespace: String,
    pub name: String,
    pub generate_name: String,
}

impl Identity {
    pub fn of(resource: &Resource, object: &Value) -> Self {
        Self {
            resource: resource.clone(),
            namespace: text(object, "metadata.namespace").to_owned(),
            name: text(object, "metadata.name").to_owned(),
            generate_name: text(object, "metadata.generateName").to_owned(),
        }
    }
}

/// A change that the operator has made to an object.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Change {
    pub at: Micros,
    pub action: Action,
    pub subresource: String,
    pub object: Identity,
    /// Those that an update has changed.
    pub fields: Vec<String>,
}

impl Change {
    pub fn new(at: Micros, subresource: &str, write: &Write) -> Self {
        let object = Identity {
            resource: Resource { api_version: write.api_version.clone(), plural: write.resource.clone() },
            namespace: write.namespace.clone(),
            name: write.name.clone(),
            generate_name: write.generate_name.clone(),
        };
        Self { at, action: write.action, subresource: subresource.to_owned(), object, fields: write.fields.clone() }
    }

    /// `create`, `update`, `update-status`, `delete`
    pub fn verb(&self) -> String {
        match (self.action, self.subresource.as_str()) {
            (Action::Create, _) => "create".to_owned(),
            (Action::Delete, _) => "delete".to_owned(),
            (Action::Update, "") => "update".to_owned(),
            (Action::Update, subresource) => format!("update-{subresource}"),
        }
    }
}

/// The user's steps have exited with an error, or were killed at their time limit.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FailedSteps {
    pub at: Micros,
    pub reason: String,
}

/// A fault that was injected.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Hit {
    /// The write that it was aimed at.
    pub change: Change,
    /// Of a refused write.
    pub code: Option<u16>,
    /// Set once it is over. A kill is over when the operator works again.
    pub ended: Option<Micros>,
    /// False for a lag that has held back no event.
    pub has_effect: bool,
}

/// Times count from the start of the operator.
#[derive(Debug, Clone, Default)]
pub struct Record {
    /// The writes before the steps. A restart may repeat them.
    pub start_writes: Vec<Change>,
    pub writes: Vec<Change>,
    /// The plurals of what the operator has watched.
    pub watched: BTreeSet<String>,
    pub hit: Option<Hit>,
    pub steps_began: Micros,
    pub steps_ended: Micros,
    pub failed_steps: Option<FailedSteps>,
    /// Why the user's check has failed.
    pub failed_check: Option<String>,
    pub ended: Micros,
    /// Whether the operator was still writing when its time was over.
    pub is_writing: bool,
    /// Whether it made requests for a while after its last write and its fault, as a poller does.
    pub kept_polling: bool,
    /// At the end: all objects of the resources that the operator has written in this run or an earlier one.
    pub objects: Vec<(Resource, Vec<Value>)>,
    pub nodes: Vec<String>,
    /// The ranges from which nodes, pods and Services get their addresses.
    pub networks: Vec<Cidr>,
}

impl Record {
    pub fn all_writes(&self) -> impl Iterator<Item = &Change> {
        self.start_writes.iter().chain(&self.writes)
    }

    pub fn last_write(&self) -> Micros {
        self.all_writes().last().map_or(0, |change| change.at)
    }
}
