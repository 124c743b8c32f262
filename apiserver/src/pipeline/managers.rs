//! Who owns which field: metadata.managedFields, kept by the rules of `balsa_api::patch::managed`.

use balsa_api::kind::{Kind, Part};
use balsa_api::patch::apply::apply;
use balsa_api::patch::managed::{self, Writer};
use balsa_api::status::{ApiError, ApiResult};
use serde_json::{Value, json};

use super::Api;
use crate::request::{Call, Change, Found, Target, Write};

fn writer<'a>(call: &'a Call, subresource: &'a str) -> Writer<'a> {
    let manager = if call.manager.is_empty() { "unknown" } else { &call.manager };
    Writer { manager, subresource, now: call.now }
}

impl Api {
    /// The API server's own write of a status: it skips admission and validation, and owns what it changes.
    pub async fn update_status(&self, call: &Call, target: Target<'_>, change: Change<'_>) -> ApiResult<Found> {
        let tracked = |old: &Value| {
            let mut new = change(old)?;
            self.track_managers(call, target.kind, &mut new, Some(old), "status")?;
            Ok(new)
        };
        self.modify(call, Write { target, part: Part::Status, by_rules: false }, &tracked).await
    }

    /// A forced server-side apply of `status` by one of the API server's controllers.
    pub async fn apply_status(&self, manager: &str, cause: &str, target: Target<'_>, status: Value) -> ApiResult<Found> {
        let call = Call { manager: manager.to_owned(), applies: true, ..Call::internal(cause) };
        let mut config = json!({"metadata": {"name": target.name}, "status": status});
        crate::value::set_type(&mut config, target.kind);
        let change = |old: &Value| self.apply_config(&call, target.kind, Some(old), &config, "status", true);
        self.modify(&call, Write { target, part: Part::Status, by_rules: true }, &change).await
    }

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
