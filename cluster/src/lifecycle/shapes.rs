//! Sends the patches of [`crate::plan::shapes`].

use anyhow::{Context as _, Result};
use balsa_rest::Client;
use k8s_openapi::api::core::v1::Node;

use crate::definition::layout::Layout;
use crate::definition::shape::Shape;
use crate::plan::shapes::{object_patch, status_patch};

/// Gives the registered nodes their shapes. It can be repeated after an error, such as a conflict.
pub async fn apply(layout: &Layout, api: &Client) -> Result<()> {
    for node in layout.node_names() {
        let name = layout.name_of(&node);
        apply_one(api, name, &layout.shape_of(&node)).await.with_context(|| format!("the shape of {name}"))?;
    }
    Ok(())
}

pub async fn apply_one(api: &Client, name: &str, shape: &Shape) -> Result<()> {
    let mut node: Node = api.get("", name).await?;
    if let Some(patch) = status_patch(&node, shape) {
        api.patch::<Node>("", &format!("{name}/status"), &patch).await?;
        node = api.get("", name).await?;
    }
    if let Some(patch) = object_patch(&node, shape) {
        api.patch::<Node>("", name, &patch).await?;
    }
    Ok(())
}
