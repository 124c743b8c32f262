//! Who owns which field: metadata.managedFields, kept by the rules of `balsa_api::patch::managed`.

use balsa_api::kind::Kind;
use balsa_api::patch::apply::apply;
use balsa_api::patch::managed::{self, Writer};
use balsa_api::status::{ApiError, ApiResult};
use serde_json::Value;

use super::Api;
use crate::request::Call;

fn writer<'a>(call: &'a Call, subresource: &'a str) -> Writer<'a> {
    let manager = if call.manager.is_empty() { "unknown" } else { &call.manager };
    Writer { manager, subresource, now: call.now }
}

impl Api {
    /// Records in `new` who wrote what, compared with `old`. An apply has done so itself.
    pub(super) fn track_managers(
        &self,
        call: &Call,
        kind: &dyn Kind,
        new: &mut Value,
        old: Option<&Value>,
        subresource: &str,
    ) -> ApiResult<()> {
        if !call.applies {
            managed::track(kind, old, new, writer(call, subresource));
        }
        Ok(())
    }

    /// The state after a configuration was applied to `old`.
    pub(super) fn apply_config(
        &self,
        call: &Call,
        kind: &dyn Kind,
        old: Option<&Value>,
        config: &Value,
        subresource: &str,
        force: bool,
    ) -> ApiResult<Value> {
        let mut object = apply(kind, old, config, writer(call, subresource), force)?;
        kind.check(&mut object).map_err(|mismatch| {
            let gvk = kind.gvk();
            let version = format!("{}/{}, Kind={}", gvk.group, gvk.version, gvk.kind);
            let (name, cause) = (crate::value::name(config), mismatch.0);
            let text = format!("(/{name}; {version}) to proper version: unable to convert unstructured object to {version}: {cause}");
            // Kubernetes gives this error no reason.
            ApiError::new(500, "", format!("failed to convert new object {text}"))
        })?;
        Ok(object)
    }
}
