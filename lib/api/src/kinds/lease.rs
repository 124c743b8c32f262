//! Leases.

use super::definition::{Definition, NAME, PLAIN, column, names};
use super::show;
use crate::cursor::{At, text};
use crate::field::FieldError;
use serde_json::Value;

/// The kind.
pub static LEASE: Definition = Definition {
    names: names!("coordination.k8s.io", "v1", "Lease", "leases", "lease"),
    unconditional_update: false,
    create_on_update: true,
    any_finalizer: true,
    validate,
    columns: &[NAME, column("Holder"), column("Age")],
    cells: |object, now| vec![show::name(object), text(object, "spec.holderIdentity").into(), show::age(object, now)],
    ..PLAIN
};

fn validate(object: &Value) -> Vec<FieldError> {
    let spec = At::root(object).get("spec");
    let mut findings = Vec::new();
    let duration = spec.get("leaseDurationSeconds");
    if duration.int().is_some_and(|seconds| seconds <= 0) {
        findings.push(duration.invalid("must be greater than 0"));
    }
    crate::validate::not_negative(&mut findings, &spec.get("leaseTransitions"));
    let preferred = spec.get("preferredHolder");
    if !preferred.is_empty() && spec.get("strategy").is_empty() {
        findings.push(preferred.forbidden("may only be specified if `strategy` is defined"));
    }
    findings
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::kind::{Kind as _, Part};
    use serde_json::json;

    #[test]
    fn what_is_switched_off_is_not_kept() {
        let lease = |spec: Value| json!({"metadata": {"name": "l", "namespace": "n"}, "spec": spec});
        let mut new = lease(json!({"preferredHolder": "h", "holderIdentity": "i"}));
        LEASE.prepare_create(&mut new);
        assert_eq!((&new["spec"], LEASE.validate_create(&new).len()), (&json!({"holderIdentity": "i"}), 0));
        let old = lease(json!({"strategy": "OldestEmulationVersion"}));
        let mut changed = old.clone();
        LEASE.prepare_update(&mut changed, &old, Part::Main);
        assert_eq!(changed["spec"], old["spec"]);
    }
}
