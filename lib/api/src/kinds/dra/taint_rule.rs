//! `DeviceTaintRule`: a taint for all devices that a selector matches.

use k8s_openapi::jiff::Timestamp;
use serde_json::Value;

use super::{GROUP, words};
use crate::cursor::{At, text};
use crate::field::FieldError;
use crate::kind::Part;
use crate::kinds::definition::{Definition, NAME, PLAIN, column, names, status_of};
use crate::kinds::show;
use crate::validate::{at_most, conditions};

const MAX_CONDITIONS: usize = 8;

/// The kind.
pub static DEVICE_TAINT_RULE: Definition = Definition {
    names: names!("resource.k8s.io", "v1", "DeviceTaintRule", "devicetaintrules", "devicetaintrule"),
    namespaced: false,
    subresources: &[status_of(GROUP, "v1", "DeviceTaintRule")],
    status: true,
    generation: true,
    unconditional_update: false,
    status_keeps_metadata: true,
    validate,
    validate_update: |new, _, part| {
        let (mut findings, at) = (Vec::new(), At::root(new).at("status.conditions"));
        if part == Part::Status {
            conditions(&mut findings, &at);
            at_most(&mut findings, &at, MAX_CONDITIONS);
        }
        findings
    },
    columns: &[NAME, column("Key"), column("Value"), column("Effect"), column("TimeAdded"), column("Age")],
    cells,
    ..PLAIN
};

fn validate(object: &Value) -> Vec<FieldError> {
    let spec = At::root(object).get("spec");
    let mut findings = Vec::new();
    let [driver, pool, device] = ["driver", "pool", "device"].map(|field| spec.get("deviceSelector").get(field));
    if driver.is_set() {
        words::driver(&mut findings, &driver);
    }
    if pool.is_set() {
        words::pool(&mut findings, &pool);
    }
    if device.is_set() {
        words::label(&mut findings, &device);
    }
    words::taint(&mut findings, &spec.get("taint"));
    findings
}

fn cells(object: &Value, now: Timestamp) -> Vec<Value> {
    let taint = &object["spec"]["taint"];
    let added = text(taint, "timeAdded").parse().map(|at: Timestamp| crate::duration::human(now.as_second() - at.as_second()));
    let mut cells = vec![show::name(object)];
    cells.extend(["key", "value", "effect"].map(|field| text(taint, field).into()));
    cells.extend([added.unwrap_or_default().into(), show::age(object, now)]);
    cells
}
