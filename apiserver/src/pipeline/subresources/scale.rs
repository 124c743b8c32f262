//! The scale subresource: replicas of a workload, whatever kind it is.

use balsa_api::kind::Part;
use balsa_api::status::{ApiError, ApiResult};
use serde_json::{Value, json};

use crate::pipeline::patch::{Format, Patch};
use crate::pipeline::{Api, body, rules};
use crate::request::{Call, Found, Target, Write};
use crate::scale::{rescale, view};
use crate::value;

impl Api {
    /// PUT of a scale.
    pub async fn replace_scale(&self, call: &Call, target: Target<'_>, scale: &Value) -> ApiResult<Found> {
        if !value::name(scale).is_empty() && value::name(scale) != target.name {
            return Err(ApiError::bad_request("the name of the scale does not match the name on the URL"));
        }
        let change = |old: &Value| {
            rules::check_submitted(target, scale, old, true)?;
            rescale(target, old, scale)
        };
        self.scaled(call, target, &change).await
    }

    /// PATCH of a scale.
    pub async fn patch_scale(&self, call: &Call, target: Target<'_>, patch: &Patch) -> ApiResult<Found> {
        let parsed = patch.parse()?;
        if let Format::Apply { force } = parsed.format {
            return self.apply_scale(call, target, parsed.value, force).await;
        }
        let change = |old: &Value| {
            let scale = parsed.apply(target, &view(target.kind, old))?;
            rules::check_submitted(target, &scale, old, true)?;
            rescale(target, old, &scale)
        };
        self.scaled(call, target, &change).await
    }

    /// An apply of the workload's one field, so that its owners are those of the whole object.
    async fn apply_scale(&self, call: &Call, target: Target<'_>, mut scale: Value, force: bool) -> ApiResult<Found> {
        let kind = target.kind;
        body::check_type(balsa_api::kinds::find_type("autoscaling", "v1", "Scale").ok_or_else(ApiError::no_such_path)?, &scale)?;
        body::name_matches(&mut scale, target.name)?;
        let mut config = json!({"metadata": {"name": target.name}});
        value::set_type(&mut config, kind);
        if scale.pointer("/spec/replicas").is_some() {
            config = rescale(target, &config, &scale)?;
        }
        let change = |old: &Value| {
            rules::check_submitted(target, &scale, old, true)?;
            let applied = self.apply_config(call, kind, Some(old), &config, "scale", force)?;
            let mut new = rescale(target, old, &view(kind, &applied))?;
            value::metadata(&mut new).remove("managedFields");
            if let Some(owners) = applied.pointer("/metadata/managedFields") {
                value::metadata(&mut new).insert("managedFields".to_owned(), owners.clone());
            }
            Ok(new)
        };
        self.scaled(call, target, &change).await
    }

    async fn scaled(
        &self,
        call: &Call,
        target: Target<'_>,
        change: crate::request::Change<'_>,
    ) -> ApiResult<Found> {
        let found = self.modify(call, Write { target, part: Part::Other("scale"), by_rules: true }, change).await?;
        Ok(Found::new(view(target.kind, &found.value), found.revision))
    }
}
