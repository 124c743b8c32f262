//! What a decision about one object needs; and live looks at objects.

use balsa_api::meta::GroupVersionResource;
use balsa_client::{Client, Error};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;

use super::graph::Vertex;
use super::owners::Owners;
use super::plan::Observed;

/// Whether the apiserver says that there is no object of this name. That it does not serve the resource (not yet, or no
/// longer) is also a 404, and says nothing of objects.
pub fn is_gone(error: &Error) -> bool {
    error.is_not_found() && error.api().is_some_and(|error| !error.details.name.is_empty())
}

/// The metadata of an object as it is now; `None` where there is none of this name.
pub async fn metadata(
    client: &Client,
    resource: &GroupVersionResource,
    ns: &str,
    name: &str,
) -> Result<Option<ObjectMeta>, Error> {
    let value = match client.get_raw(resource, ns, name).await {
        Err(error) if is_gone(&error) => return Ok(None),
        other => other?,
    };
    balsa_client::metadata_of(&value).map(Some)
}

/// A vertex as it is now; `None` where it is gone, or another object has its name.
pub async fn live(client: &Client, vertex: &Vertex) -> Result<Option<Vertex>, Error> {
    let found = metadata(client, &vertex.served.resource, &vertex.namespace, &vertex.name).await?;
    Ok(found.map(|meta| Vertex::new(&vertex.served, &meta)).filter(|now| now.uid == vertex.uid))
}

/// Everything that a decision about one object needs.
pub async fn observe(owners: &Owners, object: Vertex) -> Result<Observed, Error> {
    let mut states = Vec::new();
    for reference in object.owners.iter().filter(|_| !object.deleting) {
        states.push((reference.clone(), owners.state(reference, &object.namespace).await?));
    }
    let graph = owners.graph.lock();
    let is_elsewhere = |uid: &str| graph.get(uid).is_some_and(|owner| owner.is_elsewhere(&object.namespace));
    let misplaced =
        states.iter().map(|(reference, _)| reference).filter(|reference| is_elsewhere(&reference.uid)).cloned().collect();
    let dependents = graph.dependents(&object.uid).cloned().collect();
    Ok(Observed { owners: states, misplaced, dependents, object })
}
