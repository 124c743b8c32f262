//! What CSI asks of the API server: drivers' wishes, attachments, and two things about the node.

use std::collections::BTreeMap;

use async_trait::async_trait;
use balsa_client::{Cause, Client, Optional as _, Patch};
use k8s_openapi::api::core::v1::{Node, PersistentVolumeClaim};
use k8s_openapi::api::storage::v1::{CSIDriver, VolumeAttachment};
use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use serde_json::{Value, json};
use tonic::Code;

use crate::api::{ApiFailure, ApiResult};

/// The API server as CSI needs it.
#[async_trait]
pub trait CsiApi: Send + Sync + 'static {
    /// How a driver wants to be treated; `None`: it does not say.
    async fn driver(&self, name: &str) -> ApiResult<Option<CSIDriver>>;
    /// Reads an attachment.
    async fn attachment(&self, name: &str) -> ApiResult<VolumeAttachment>;
    /// Puts labels on the node.
    async fn label_node(&self, labels: &BTreeMap<String, String>) -> ApiResult<()>;
    /// Writes `status.volumesInUse` of the node.
    async fn in_use(&self, volumes: &[String]) -> ApiResult<()>;
    /// Writes the result of a file system resize to a claim's status, as a merge patch.
    async fn patch_claim(&self, claim: &PersistentVolumeClaim, patch: Value) -> ApiResult<()>;
}

/// A claim's status once its file system has grown, as a merge patch. Pure.
pub fn grown(claim: &PersistentVolumeClaim, size: &Quantity) -> Value {
    let over = |kind: &str| matches!(kind, "Resizing" | "FileSystemResizePending" | "NodeResizeError");
    let conditions = claim.status.iter().flat_map(|status| status.conditions.iter().flatten());
    let left: Vec<_> = conditions.filter(|condition| !over(&condition.type_)).collect();
    json!({"metadata": {"uid": claim.metadata.uid, "resourceVersion": claim.metadata.resource_version},
        "status": {"capacity": {"storage": size}, "conditions": left, "allocatedResourceStatuses": null}})
}

/// A claim's status after a failed resize, as a merge patch; `None` where it says so already. The external resizer accepts a
/// smaller size only after `NodeResizeInfeasible`, which stands for errors that a retry cannot fix. Pure.
pub fn resize_failed(claim: &PersistentVolumeClaim, code: Code, message: &str, now: jiff::Timestamp) -> Option<Value> {
    let conditions = claim.status.iter().flat_map(|status| status.conditions.iter().flatten());
    let (earlier, others): (Vec<_>, Vec<_>) = conditions.partition(|condition| condition.type_ == "NodeResizeError");
    let infeasible = matches!(code, Code::InvalidArgument | Code::OutOfRange | Code::NotFound);
    let state = if infeasible { "NodeResizeInfeasible" } else { "NodeResizeInProgress" };
    let stored = claim.status.as_ref().and_then(|status| status.allocated_resource_statuses.as_ref()?.get("storage"));
    if stored.is_some_and(|stored| stored == state) && earlier.iter().any(|condition| condition.message.as_deref() == Some(message)) {
        return None;
    }
    let error = json!({"type": "NodeResizeError", "status": "True", "message": message, "lastTransitionTime": format!("{now:.0}")});
    let conditions: Vec<Value> = others.into_iter().map(|condition| json!(condition)).chain([error]).collect();
    Some(json!({"metadata": {"uid": claim.metadata.uid, "resourceVersion": claim.metadata.resource_version},
        "status": {"conditions": conditions, "allocatedResourceStatuses": {"storage": state}}}))
}

/// The real one.
pub struct RealCsiApi {
    /// The API server.
    pub client: Client,
    /// Name of the node.
    pub node: String,
}

#[async_trait]
impl CsiApi for RealCsiApi {
    async fn driver(&self, name: &str) -> ApiResult<Option<CSIDriver>> {
        self.client.get::<CSIDriver>("", name).await.optional().map_err(ApiFailure::from)
    }

    async fn attachment(&self, name: &str) -> ApiResult<VolumeAttachment> {
        Ok(self.client.get("", name).await?)
    }

    async fn label_node(&self, labels: &BTreeMap<String, String>) -> ApiResult<()> {
        let patch = Patch::Merge(json!({"metadata": {"labels": labels}}));
        self.client.patch::<Node>("", &self.node, "", patch, &Cause::new("CSI driver topology")).await?;
        Ok(())
    }

    async fn in_use(&self, volumes: &[String]) -> ApiResult<()> {
        let patch = Patch::Merge(json!({"status": {"volumesInUse": volumes}}));
        self.client.patch::<Node>("", &self.node, "status", patch, &Cause::new("volumes in use")).await?;
        Ok(())
    }

    async fn patch_claim(&self, claim: &PersistentVolumeClaim, patch: Value) -> ApiResult<()> {
        let name = |name: &Option<String>| name.clone().unwrap_or_default();
        let (namespace, own) = (name(&claim.metadata.namespace), name(&claim.metadata.name));
        let why = Cause::new("file system resize").seen(&claim.metadata);
        self.client.patch::<PersistentVolumeClaim>(&namespace, &own, "status", Patch::Merge(patch), &why).await?;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_was_waited_for_is_over() {
        let claim: PersistentVolumeClaim = serde_json::from_value(json!({"metadata": {"uid": "u"}, "status": {"conditions": [
            {"type": "FileSystemResizePending", "status": "True"}, {"type": "Other", "status": "True"}]}}))
        .unwrap();
        let patch = grown(&claim, &Quantity("2Gi".to_owned()));
        assert_eq!(patch["status"]["capacity"], json!({"storage": "2Gi"}));
        assert_eq!(patch["status"]["conditions"].as_array().unwrap().len(), 1);
        assert!(patch["status"]["allocatedResourceStatuses"].is_null());
    }
}
