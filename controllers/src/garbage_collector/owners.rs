//! What is known of an owner. That it stays, the graph may say; that it is gone or waits for its dependents, only the
//! apiserver, which is asked once for all who want to know at the same time.

use std::collections::BTreeMap;
use std::sync::Arc;

use balsa_api::meta::{GroupVersionResource, split_api_version};
use balsa_client::informer::Cache;
use balsa_client::{Client, Error};
use balsa_process::lock::Mutex;
use futures::future::{BoxFuture, FutureExt as _, Shared};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::OwnerReference;

use super::graph::{Description, Graph, description, waits_for_dependents};
use super::observe;
use super::plan::{self, OwnerState};
use crate::runtime::definitions::Definition;

type Question = Shared<BoxFuture<'static, Result<OwnerState, Error>>>;

/// Who knows about owners. Clones share it.
#[derive(Clone)]
pub struct Owners {
    /// The way to the apiserver.
    pub client: Client,
    /// Who names whom as owner.
    pub graph: Arc<Mutex<Graph>>,
    /// Which custom resources there are.
    pub definitions: Cache<Definition>,
    /// What is being asked.
    pub open: Arc<Mutex<BTreeMap<Description, Question>>>,
}

impl Owners {
    /// What the owner that an object of `namespace` names is doing.
    pub async fn state(&self, owner: &OwnerReference, namespace: &str) -> Result<OwnerState, Error> {
        let question = {
            let mut open = self.open.lock();
            // Under the lock: a question is closed only when the graph has its answer.
            let known = plan::known(&self.graph.lock(), owner, namespace);
            if let Some(state) = known {
                return Ok(state);
            }
            let ask = || self.clone().ask(owner.clone(), namespace.to_owned()).boxed().shared();
            open.entry(description(owner, namespace)).or_insert_with(ask).clone()
        };
        question.await
    }

    async fn ask(self, owner: OwnerReference, namespace: String) -> Result<OwnerState, Error> {
        let state = self.look_up(&owner, &namespace).await;
        self.open.lock().remove(&description(&owner, &namespace));
        state
    }

    async fn look_up(&self, owner: &OwnerReference, namespace: &str) -> Result<OwnerState, Error> {
        let Some((resource, namespaced)) = self.resource_of(owner) else {
            // With a definition all its objects end, and then there is nobody left to ask about them.
            let ended = self.graph.lock().has_ended(&owner.uid);
            return Ok(if ended { OwnerState::Absent } else { OwnerState::Unserved });
        };
        if namespaced && namespace.is_empty() {
            return Ok(OwnerState::Unreachable);
        }
        let found = observe::metadata(&self.client, &resource, if namespaced { namespace } else { "" }, &owner.name).await?;
        match found.filter(|meta| meta.uid.as_deref() == Some(owner.uid.as_str())) {
            Some(meta) if waits_for_dependents(&meta) => Ok(OwnerState::Waiting),
            Some(_) => Ok(OwnerState::Unseen),
            None => {
                self.graph.lock().not_found(owner, namespace);
                Ok(OwnerState::Absent)
            }
        }
    }

    /// Where the objects of an owner's kind are served, and whether they live in namespaces.
    fn resource_of(&self, owner: &OwnerReference) -> Option<(GroupVersionResource, bool)> {
        let (group, version) = split_api_version(&owner.api_version);
        if let Some(kind) = balsa_api::kinds::find_kind(group, version, &owner.kind) {
            return Some((kind.gvr(), kind.namespaced()));
        }
        let all = self.definitions.list();
        let mut served = all.iter().filter_map(|definition| definition.served.as_ref());
        let served = served.find(|served| served.is(group, version, &owner.kind))?;
        Some((served.resource.clone(), served.namespaced))
    }
}
