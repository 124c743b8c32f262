//! An apiserver that has not loaded its caches yet.

use std::sync::Arc;

use tokio_util::sync::CancellationToken;

use crate::allocation::range::{Networks, PortRange};
use crate::authn::token::Signer;
use crate::authz::Authorizer;
use crate::flow::FlowControl;
use crate::flow::config::Limits;
use crate::pipeline::{Api, Settings};
use crate::reader::Reader;
use crate::run::stored_kinds;
use crate::storage::memory::MemoryStore;
use crate::tests::{Server, tokens};
use crate::watch_cache::{Caches, feed};

pub(crate) fn unloaded_api(store: Arc<MemoryStore>) -> Arc<Api> {
    let caches = Caches::new(&stored_kinds());
    Arc::new(Api {
        terms: crate::pipeline::fence::Terms::default(),
        quota_queues: Default::default(),
        reader: Reader::new(store, caches.clone()),
        authorizer: Authorizer::new(caches.clone()),
        signer: Arc::new(Signer::generate("https://issuer").unwrap()),
        tokens: tokens(),
        flow: FlowControl::new(caches.clone(), Limits::default()),
        settings: Settings {
            name: "a".into(),
            service_cidr: Networks::default(),
            node_ports: PortRange::default(),
            plug_ins: crate::admission::switches::enabled(&[crate::admission::switches::PlugIn::PodNodeSelector], &[]),
            pod_security: Default::default(),
            addons: true,
            network: Default::default(),
            standard_storage_class: false,
            standing_faults: Default::default(),
        },
        hooks: crate::admission::hooks::Hooks::default(),
    })
}

#[tokio::test(start_paused = true)]
async fn no_resource_is_served_from_empty_caches() {
    let store = Server::start().await.store;
    let api = unloaded_api(store.clone());
    for (group, plural) in [("", "pods"), ("example.com", "trees")] {
        assert_eq!(api.kind(group, "v1", plural).await.err().map(|error| error.code), Some(503), "{plural}");
    }
    tokio::spawn(feed::run(api.caches.clone(), store, CancellationToken::new()));
    assert!(api.kind("", "v1", "pods").await.is_ok() && api.caches.is_loaded(), "a request waits for the load");
}
