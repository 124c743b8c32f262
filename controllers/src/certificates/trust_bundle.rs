//! Publishes the root certificate of the API servers as a `ClusterTrustBundle`.

use std::fmt::Write as _;
use std::sync::Arc;
use std::time::Duration;

use balsa_api::kinds::certificates::trust_bundle::name_prefix;
use balsa_client::informer::{Informer, Scope};
use balsa_client::{DeleteOptions, Error};
use k8s_openapi::api::certificates::v1::{ClusterTrustBundle, ClusterTrustBundleSpec};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use sha2::{Digest as _, Sha256};
use tokio_util::sync::CancellationToken;

use crate::runtime::context::cause;
use crate::runtime::{Context, Reconciler, Workers};

const SIGNER: &str = "kubernetes.io/kube-apiserver-serving";

/// Keeps exactly one bundle for the signer.
pub struct Publisher {
    context: Context,
    bundles: Informer<ClusterTrustBundle>,
    wanted: ClusterTrustBundle,
}

/// The bundle for `roots` (PEM), named after their hash.
fn bundle(roots: &str) -> ClusterTrustBundle {
    let name = Sha256::digest(roots)[..12].iter().fold(name_prefix(SIGNER), |mut name, byte| {
        write!(name, "{byte:02x}").ok();
        name
    });
    ClusterTrustBundle {
        metadata: ObjectMeta { name: Some(name), ..ObjectMeta::default() },
        spec: ClusterTrustBundleSpec { signer_name: Some(SIGNER.to_owned()), trust_bundle: roots.to_owned() },
    }
}

impl Publisher {
    /// Runs until `stop`. Without `roots` nothing is published.
    pub async fn run(context: Context, roots: String, stop: CancellationToken) {
        if roots.is_empty() {
            return stop.cancelled().await;
        }
        let bundles = Informer::start(context.client.clone(), Scope::fields(format!("spec.signerName={SIGNER}")), stop.clone());
        if stop.run_until_cancelled(bundles.synced()).await.is_none() {
            return;
        }
        let mut workers = Workers::default();
        workers.queue.add(SIGNER);
        workers.feed(&bundles, |_| vec![SIGNER]);
        let controller = Arc::new(Self { context: context.clone(), bundles, wanted: bundle(&roots) });
        workers.run(controller, 1, &context.metrics, &stop).await;
    }
}

impl Reconciler for Publisher {
    type Key = &'static str;
    const NAME: &'static str = "trust-bundle-publisher";

    async fn reconcile(&self, _: &Self::Key) -> Result<Option<Duration>, Error> {
        let (client, wanted) = (&self.context.client, &self.wanted);
        let why = cause(Self::NAME, "publishing the root certificate", &wanted.metadata);
        let (own, others): (Vec<_>, Vec<_>) =
            self.bundles.cache().list().into_iter().partition(|one| one.metadata.name == wanted.metadata.name);
        match own.first() {
            None => drop(client.create("", wanted, &why).await?),
            Some(own) if own.spec == wanted.spec => {}
            Some(own) => {
                drop(client.update(&ClusterTrustBundle { metadata: own.metadata.clone(), ..wanted.clone() }, &why).await?)
            }
        }
        for other in others {
            let name = other.metadata.name.as_deref().unwrap_or_default();
            client.delete::<ClusterTrustBundle>("", name, DeleteOptions::default(), &why).await?;
        }
        Ok(None)
    }
}
