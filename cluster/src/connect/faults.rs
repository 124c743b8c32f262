//! The faults that are in effect on a cluster.

use anyhow::Result;
use balsa_proto::observer::Step;
use futures::future::LocalBoxFuture;
use serde::Serialize;

use crate::connect::access::Access;
use crate::definition::layout::Layout;
use crate::docker::endpoint::Endpoint;

/// Asks an engine for them. Only `balsa-chaos` can read the orders of its injectors, and it is built on this crate.
pub type ListActive = fn(&Layout, Access, Endpoint) -> LocalBoxFuture<'static, Result<Vec<Active>>>;

/// A fault in effect. Times are Unix milliseconds.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Active {
    pub kind: String,
    pub label: String,
    pub targets: Vec<String>,
    pub cut_from: Vec<String>,
    pub from: i64,
    pub until: i64,
    /// It has no deadline, and `until` is far ahead. Never set for a fault from the record.
    pub until_healed: bool,
}

impl Active {
    /// From a step about [`balsa_proto::steps::FAULTS`].
    pub fn recorded(step: Step) -> Self {
        let Step { reason: kind, message: label, targets, cut_from, began_us, took_us, .. } = step;
        Self { kind, label, targets, cut_from, from: began_us / 1000, until: (began_us + took_us) / 1000, until_healed: false }
    }
}
