//! Approves, signs and cleans up what `plan` says.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use balsa_api::meta::GroupVersionResource;
use balsa_client::{DeleteOptions, Error, ListParams, Optional as _};
use k8s_openapi::ByteString;
use k8s_openapi::api::certificates::v1::{CertificateSigningRequest, CertificateSigningRequestCondition, PodCertificateRequest};
use serde_json::{Value, json};
use tokio_util::sync::CancellationToken;

use super::Settings;
use super::plan::{self, Approval};
use super::signing::{Signer, SigningRequest};
use crate::common::time;
use crate::runtime::context::cause;
use crate::runtime::{Context, Reconciler, Workers, synced};

/// How often old requests are looked for.
const CLEANING: Duration = Duration::from_secs(300);
/// A pod's request is removed at this age, answered or not.
const POD_REQUEST_LIFE: Duration = Duration::from_secs(15 * 60);

/// Approves and signs.
pub struct Requests {
    context: Context,
    authority: (PathBuf, PathBuf),
    longest: Duration,
}

impl Requests {
    /// Runs until `stop`. Without an authority nothing is done.
    pub async fn run(context: Context, settings: Settings, stop: CancellationToken) {
        let Some(authority) = settings.authority() else {
            tracing::info!("certificate signing is disabled: --cluster-signing-cert-file is not set");
            return stop.cancelled().await;
        };
        if !synced!(context, stop, [signing_requests, nodes]).await {
            return;
        }
        let controller = Arc::new(Self { context: context.clone(), authority, longest: settings.longest() });
        let mut workers = Workers::default();
        workers.feed(&context.signing_requests, |change| change.new.iter().filter_map(|new| new.metadata.name.clone()).collect());
        workers.run(controller, 2, &context.metrics, &stop).await;
    }

    /// Whether the requester may `create` the subresource.
    async fn may(&self, request: &CertificateSigningRequest, approval: Approval) -> Result<bool, Error> {
        let spec = &request.spec;
        let review = json!({"apiVersion": "authorization.k8s.io/v1", "kind": "SubjectAccessReview", "metadata": {}, "spec": {
            "user": spec.username, "uid": spec.uid, "groups": spec.groups, "extra": spec.extra,
            "resourceAttributes": {"group": "certificates.k8s.io", "resource": "certificatesigningrequests", "verb": "create",
                "subresource": approval.subresource, "version": "*"},
        }});
        let resource = GroupVersionResource::new("authorization.k8s.io", "v1", "subjectaccessreviews");
        let why = cause(Self::NAME, approval.subresource, &request.metadata);
        let answer: Value = self.context.client.create_subresource(&resource, "", "", "", &review, &why).await?;
        Ok(answer.pointer("/status/allowed") == Some(&Value::Bool(true)))
    }

    /// `verdict` is `Approved` or `Denied`.
    async fn decide(&self, request: &CertificateSigningRequest, verdict: &str, message: &str) -> Result<(), Error> {
        let mut decided = request.clone();
        decided.status.get_or_insert_default().conditions.get_or_insert_default().push(CertificateSigningRequestCondition {
            type_: verdict.to_owned(),
            status: "True".to_owned(),
            reason: Some(format!("Auto{verdict}")),
            message: Some(message.to_owned()),
            ..CertificateSigningRequestCondition::default()
        });
        let why = cause(Self::NAME, message, &request.metadata);
        self.context.client.update_subresource(&decided, "approval", &why).await.map(drop)
    }

    async fn approve(&self, request: &CertificateSigningRequest, asked: &SigningRequest) -> Result<(), Error> {
        let exists = |node: &str| self.context.nodes.cache().get("", node).is_some();
        if let Some(denial) = super::machine::denial(&request.spec, asked, exists) {
            return self.decide(request, "Denied", &denial).await;
        }
        let approvals = plan::approvals(&request.spec, asked);
        for approval in &approvals {
            if self.may(request, *approval).await? {
                return self.decide(request, "Approved", approval.message).await;
            }
        }
        if !approvals.is_empty() {
            let name = request.metadata.name.as_deref().unwrap_or_default();
            tracing::info!(request = name, "not approving node certificate request: requester is not authorized");
        }
        Ok(())
    }

    fn issue(&self, request: &CertificateSigningRequest, asked: &SigningRequest) -> Result<String, String> {
        // Read each time: the authority may have been renewed.
        let signer = Signer::load(&self.authority.0, &self.authority.1).map_err(|error| error.to_string())?;
        let terms = plan::terms(&request.spec, self.longest, balsa_chance::random(), self.context.now());
        signer.sign(asked, &terms).map_err(|error| error.to_string())
    }

    async fn sign(&self, request: &CertificateSigningRequest, asked: &SigningRequest) -> Result<(), Error> {
        let Some(verdict) = plan::may_sign(&request.spec, asked) else { return Ok(()) };
        let mut written = request.clone();
        let status = written.status.get_or_insert_default();
        match verdict {
            Ok(()) => match self.issue(request, asked) {
                Ok(certificate) => status.certificate = Some(ByteString(certificate.into_bytes())),
                Err(problem) => return Err(Error::Unavailable(format!("error auto signing csr: {problem}"))),
            },
            Err(problem) => status.conditions.get_or_insert_default().push(CertificateSigningRequestCondition {
                type_: "Failed".to_owned(),
                status: "True".to_owned(),
                reason: Some("SignerValidationFailure".to_owned()),
                message: Some(problem),
                last_update_time: time::api(self.context.now()),
                ..CertificateSigningRequestCondition::default()
            }),
        }
        let why = cause(Self::NAME, &format!("signer {}", request.spec.signer_name), &request.metadata);
        self.context.client.update_status(&written, &why).await.map(drop)
    }
}

impl Reconciler for Requests {
    type Key = String;
    const NAME: &'static str = "certificate-requests";

    async fn reconcile(&self, name: &String) -> Result<Option<Duration>, Error> {
        let Some(request) = self.context.signing_requests.cache().get("", name) else { return Ok(None) };
        let undecided = plan::is_undecided(&request);
        if !undecided && !plan::is_signable(&request) {
            return Ok(None);
        }
        let asked = match SigningRequest::from_pem(&request.spec.request.0) {
            Ok(asked) => asked,
            Err(error) => {
                // The API server takes none that cannot be read.
                tracing::warn!(request = name, %error, "unable to parse csr");
                return Ok(None);
            }
        };
        let done = if undecided { self.approve(&request, &asked).await } else { self.sign(&request, &asked).await };
        done.optional()?;
        Ok(None)
    }
}

/// Removes old requests.
pub struct Cleaner {
    context: Context,
}

impl Cleaner {
    /// Runs until `stop`.
    pub async fn run(context: Context, stop: CancellationToken) {
        if !synced!(context, stop, [signing_requests]).await {
            return;
        }
        let controller = Arc::new(Self { context: context.clone() });
        let mut workers = Workers::default();
        workers.tick("requests".to_owned(), CLEANING);
        workers.run(controller, 1, &context.metrics, &stop).await;
    }
}

impl Reconciler for Cleaner {
    type Key = String;
    const NAME: &'static str = "certificate-cleaner";

    async fn reconcile(&self, _: &String) -> Result<Option<Duration>, Error> {
        let now = self.context.now();
        for request in self.context.signing_requests.cache().list() {
            let Some(reason) = plan::stale(&request, now) else { continue };
            let name = request.metadata.name.as_deref().unwrap_or_default();
            let why = cause(Self::NAME, reason, &request.metadata);
            let options = DeleteOptions { uid: request.metadata.uid.clone(), ..DeleteOptions::default() };
            match self.context.client.delete::<CertificateSigningRequest>("", name, options, &why).await {
                Err(error) if !error.is_not_found() && !error.is_conflict() => return Err(error),
                _ => {}
            }
        }
        for PodCertificateRequest { metadata, .. } in self.context.client.list("", &ListParams::default()).await?.items {
            if metadata.creation_timestamp.as_ref().is_some_and(|created| time::since(created.0, now) > POD_REQUEST_LIFE) {
                let (key, why) = (crate::common::Key::of(&metadata), cause(Self::NAME, "it is over 15 minutes old", &metadata));
                self.context.client.delete::<PodCertificateRequest>(&key.namespace, &key.name, DeleteOptions::default(), &why).await?;
            }
        }
        Ok(None)
    }
}
