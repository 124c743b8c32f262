//! ComponentStatus: the health of the control plane, computed per request and never stored.

use super::definition::{Definition, NAME, PLAIN, column, names};
use super::show;
use crate::cursor::text;

/// The kind.
pub static COMPONENT_STATUS: Definition = Definition {
    names: names!("", "v1", "ComponentStatus", "componentstatuses", "componentstatus", ["cs"], []),
    namespaced: false,
    verbs: &["get", "list"],
    stored: false,
    columns: &[NAME, column("Status"), column("Message"), column("Error")],
    cells: |object, _| {
        let condition = &object["conditions"][0];
        let status = if condition["status"] == "True" { "Healthy" } else { "Unhealthy" };
        vec![show::name(object), status.into(), text(condition, "message").into(), text(condition, "error").into()]
    },
    ..PLAIN
};
