//! The way of every request, whichever wire it came by: default → admit → validate → one store transaction.
//!
//! Decoding, authentication and authorization lie before ([`crate::rest`], [`crate::grpc`], [`crate::authz`]). What a kind
//! is comes from `balsa_api`; this machinery is the same for all of them.

pub mod bearer;
pub mod body;
pub mod create;
pub mod decode;
pub mod delete;
pub mod fence;
pub mod graceful;
pub mod injected;
pub mod legacy_token;
pub mod list;
mod managers;
pub mod patch;
mod put;
pub mod read;
pub mod rules;
mod steps;
pub mod subresources;
pub mod update;

use std::ops::Deref;
use std::sync::Arc;

use async_trait::async_trait;
use balsa_api::status::ApiResult;

use crate::admission::context::{Context, Writer};
use crate::allocation::claim::Allocator;
use crate::authn::Caller;
use crate::authn::settings::Tokens;
use crate::authn::token::Signer;
use crate::authz::Authorizer;
use crate::authz::rbac::Attributes;
use crate::flow::FlowControl;
use crate::reader::{FRESHNESS, Reader};
use crate::request::{Call, Change, Write};

/// Values that flags decide.
#[derive(Debug, Clone)]
pub struct Settings {
    /// This apiserver's name.
    pub name: String,
    /// The network that Services' addresses come from; its first address is `kubernetes.default`.
    pub service_cidr: crate::allocation::range::Networks,
    /// The ports of nodes that Services may have.
    pub node_ports: crate::allocation::range::PortRange,
    /// The admission plug-ins that are on, of those that flags can switch.
    pub plug_ins: Vec<crate::admission::switches::PlugIn>,
    /// The defaults and exemptions of Pod Security.
    pub pod_security: crate::admission::pod_security::config::Configuration,
    /// Whether to create the DNS Service and the storage classes, which Balsa's nodes serve.
    pub addons: bool,
    /// The way to pods.
    pub network: crate::dial::tcp::NetworkFlags,
    /// Whether the storage classes include `standard`.
    pub standard_storage_class: bool,
    /// Those of `balsa envtest`.
    pub standing_faults: injected::StandingFaults,
}

/// Everything that a request needs.
pub struct Api {
    /// The store and its caches.
    pub reader: Reader,
    /// Makes and checks ServiceAccount tokens.
    pub signer: Arc<Signer>,
    /// Tokens of other sorts.
    pub tokens: Tokens,
    /// Says who may do what.
    pub authorizer: Authorizer,
    /// Says who runs and who waits.
    pub flow: FlowControl,
    /// From the flags.
    pub settings: Settings,
    /// Webhooks and admission policies.
    pub hooks: crate::admission::hooks::Hooks,
    /// The leaders' terms that have their keys in the store.
    pub terms: fence::Terms,
    /// The requests that wait to be charged to quotas.
    pub quota_queues: crate::admission::quota_charges::Queues,
}

pub use crate::storage::faces::stored_as as storage_resource;

/// Reads need no stage of the pipeline and go straight to the [`Reader`].
impl Deref for Api {
    type Target = Reader;

    fn deref(&self) -> &Reader {
        &self.reader
    }
}

#[async_trait]
impl Writer for Api {
    async fn write(&self, call: &Call, write: Write<'_>, change: Change<'_>) -> ApiResult<()> {
        self.modify(call, write, change).await.map(drop)
    }
}

impl Api {
    /// The part of the server that admission may use.
    pub fn admission(&self) -> Context<'_> {
        Context {
            reader: &self.reader,
            authorizer: &self.authorizer,
            writer: self,
            quota_queues: &self.quota_queues,
            dial: self.hooks.dial(),
            plug_ins: &self.settings.plug_ins,
            pod_security: &self.settings.pod_security,
        }
    }

    /// The allocator of cluster IPs and node ports.
    pub fn allocator(&self) -> Allocator<'_> {
        let dual_stack = self.settings.service_cidr.secondary.is_some();
        Allocator { reader: &self.reader, node_ports: self.settings.node_ports, dual_stack }
    }

    /// 403 unless the caller may. A node agent that heard of its pod from another apiserver is not refused because
    /// this one has not: before it is, the caches are brought up to the store.
    pub async fn authorize(&self, caller: &Caller, attributes: &Attributes) -> ApiResult<()> {
        match self.authorizer.check(caller, attributes) {
            Err(error) if caller.node().is_some() && error.code == 403 => {
                let Ok(now) = self.store.revision().await else { return Err(error) };
                if self.caches.progress() < now {
                    self.caches.wait_for(now, FRESHNESS).await;
                }
                self.authorizer.check(caller, attributes)
            }
            Err(error) if error.code == 403 => {
                self.authorizer.refusals.record(caller, attributes, &error.message);
                Err(error)
            }
            outcome => outcome,
        }
    }
}
