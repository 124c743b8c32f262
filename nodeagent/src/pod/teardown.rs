//! Removes what the node has of a pod, for its worker and for orphans alike.

use super::image_volume;
use super::shared::Shared;
use crate::volume::mount::PodVolumes;

/// May be repeated. The pod's directory goes last, so that the next agent finds a teardown that was interrupted.
pub(super) async fn run(shared: &Shared, volumes: &PodVolumes, uid: &str) -> Result<(), String> {
    crate::runtime::teardown::remove_all(shared.runtime.as_ref(), uid).await.map_err(|error| error.to_string())?;
    image_volume::release(shared, uid).await;
    volumes.remove(uid).await
}
