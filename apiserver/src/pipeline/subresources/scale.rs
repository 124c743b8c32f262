//! The scale subresource: replicas of a workload, whatever kind it is.

use balsa_api::kind::Part;
use balsa_api::status::{ApiError, ApiResult};
use serde_json::Value;

use crate::pipeline::patch::Patch;
use crate::pipeline::{Api, rules};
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
        let change = |old: &Value| {
            let scale = parsed.apply(target, &view(target.kind, old))?;
            rules::check_submitted(target, &scale, old, true)?;
            rescale(target, old, &scale)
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
        Ok(Found { value: view(target.kind, &found.value), revision: found.revision })
    }
}
