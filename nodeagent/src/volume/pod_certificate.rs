//! The `podCertificate` source of a projected volume: a key made on the node, and its certificate from a signer.
//!
//! Keys are kept in memory. After a restart of the agent the files stay until a new certificate is issued.

use std::time::Duration;

use balsa_client::{Cause, Client, Error};
use balsa_process::task;
use jiff::Timestamp;
use k8s_openapi::ByteString;
use k8s_openapi::api::certificates::v1::{PodCertificateRequest, PodCertificateRequestSpec};
use k8s_openapi::api::core::v1::{Node, Pod, PodCertificateProjection, ServiceAccount};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{ObjectMeta, OwnerReference};
use rcgen::{CertificateParams, DistinguishedName, KeyPair};
use rsa::pkcs8::EncodePrivateKey as _;

use crate::api::PodApi;
use crate::clock;
use crate::view;

/// A new request is read this often, for a second in all, before the mount fails and is retried later.
const POLLS: (u32, Duration) = (10, Duration::from_millis(100));

/// A key and its certificate chain, as PEM.
struct Issued {
    key: String,
    chain: String,
    refresh_at: Timestamp,
}

/// The request for the next certificate.
#[derive(Default)]
enum Request {
    #[default]
    None,
    Pending {
        name: String,
        key: String,
    },
    /// Denied or failed. As in Kubernetes, the signer is not asked again for this pod.
    Refused(String),
}

/// The state of one source.
#[derive(Default)]
pub(super) struct Credential {
    issued: Option<Issued>,
    request: Request,
}

impl Credential {
    /// The paths and contents of the source's files. Renews the certificate when that is due; until then the old one stays.
    pub(super) async fn files(
        &mut self,
        api: &dyn PodApi,
        client: &Client,
        pod: &Pod,
        source: &PodCertificateProjection,
    ) -> Result<Vec<(String, String)>, String> {
        if self.issued.as_ref().is_none_or(|issued| issued.refresh_at <= clock::now()) {
            match (self.renew(client, pod, source).await, &self.issued) {
                (Err(problem), None) => return Err(problem),
                (Err(problem), Some(_)) => api.event(pod, "", true, "CertificateNotRefreshed", &problem),
                (Ok(()), _) => {}
            }
        }
        let waiting = || format!("credential bundle is not issued yet: waiting for the signer {}", source.signer_name);
        let Issued { key, chain, .. } = self.issued.as_ref().ok_or_else(waiting)?;
        let files = [
            (&source.credential_bundle_path, format!("{key}{chain}")),
            (&source.key_path, key.clone()),
            (&source.certificate_chain_path, chain.clone()),
        ];
        Ok(files.into_iter().filter_map(|(path, text)| Some((path.clone().filter(|path| !path.is_empty())?, text))).collect())
    }

    async fn renew(&mut self, client: &Client, pod: &Pod, source: &PodCertificateProjection) -> Result<(), String> {
        let mut polls = 1;
        if let Request::None = self.request {
            self.request = send(client, pod, source).await?;
            polls = POLLS.0;
        }
        for _ in 0..polls {
            let Request::Pending { name, .. } = &self.request else { break };
            tokio::time::sleep(POLLS.1).await;
            match client.get(view::namespace(pod), name).await {
                Ok(request) => self.observe(&request),
                // The cleaner removes a request that no signer answers.
                Err(error) if error.is_not_found() => self.request = Request::None,
                Err(error) => return Err(format!("cannot read the PodCertificateRequest: {error}")),
            }
        }
        if let Request::Refused(why) = &self.request { Err(why.clone()) } else { Ok(()) }
    }

    /// Takes over the outcome of the pending request, if it has one.
    fn observe(&mut self, request: &PodCertificateRequest) {
        let (Request::Pending { key, .. }, Some(status)) = (&self.request, &request.status) else { return };
        let Some(outcome) = status.conditions.iter().flatten().next() else { return };
        if let (Some(chain), Some(refresh_at)) = (&status.certificate_chain, &status.begin_refresh_at) {
            self.issued = Some(Issued { key: key.clone(), chain: chain.clone(), refresh_at: refresh_at.0 });
            self.request = Request::None;
        } else {
            let (what, reason, message) = (outcome.type_.to_lowercase(), &outcome.reason, &outcome.message);
            self.request =
                Request::Refused(format!("PodCertificateRequest was permanently {what}: reason={reason:?} message={message:?}"));
        }
    }
}

async fn send(client: &Client, pod: &Pod, source: &PodCertificateProjection) -> Result<Request, String> {
    let failed = |error: Error| format!("cannot create a PodCertificateRequest: {error}");
    let (namespace, spec) = (view::namespace(pod), view::spec(pod));
    let (account_name, node_name) =
        (spec.service_account_name.clone().unwrap_or_default(), spec.node_name.clone().unwrap_or_default());
    let account: ServiceAccount = client.get(namespace, &account_name).await.map_err(failed)?;
    let node: Node = client.get("", &node_name).await.map_err(failed)?;
    let key_type = source.key_type.clone();
    let generated = task::spawn_blocking(move || generate(&key_type)).await.map_err(|error| error.to_string())?;
    let (key, stub) = generated.map_err(|error| format!("cannot generate the pod's key: {error:#}"))?;
    let (name, uid) = (view::name(pod).to_owned(), view::uid(pod).to_owned());
    let owner = OwnerReference { api_version: "v1".to_owned(), kind: "Pod".to_owned(), name, uid, ..OwnerReference::default() };
    let request = PodCertificateRequest {
        spec: PodCertificateRequestSpec {
            signer_name: source.signer_name.clone(),
            pod_name: owner.name.clone(),
            pod_uid: owner.uid.clone(),
            service_account_name: account_name,
            service_account_uid: account.metadata.uid.unwrap_or_default(),
            node_name,
            node_uid: node.metadata.uid.unwrap_or_default(),
            max_expiration_seconds: source.max_expiration_seconds,
            stub_pkc_s10_request: ByteString(stub),
            unverified_user_annotations: source.user_annotations.clone(),
        },
        metadata: ObjectMeta {
            generate_name: Some("req-".to_owned()),
            owner_references: Some(vec![owner]),
            ..ObjectMeta::default()
        },
        status: None,
    };
    let created = client.create(namespace, &request, &Cause::new("a certificate for a pod")).await.map_err(failed)?;
    Ok(Request::Pending { name: created.metadata.name.unwrap_or_default(), key })
}

/// A private key as PKCS #8 PEM, and an empty signing request (DER) that proves its possession.
fn generate(key_type: &str) -> anyhow::Result<(String, Vec<u8>)> {
    let rsa = |bits| -> anyhow::Result<KeyPair> {
        let der = rsa::PrivateKey::new(&mut rand::rngs::SysRng, bits)?.to_pkcs8_der()?;
        Ok(KeyPair::from_pkcs8_der_and_sign_algo(&der.as_bytes().into(), &rcgen::PKCS_RSA_SHA256)?)
    };
    let key = match key_type {
        "RSA3072" => rsa(3072)?,
        "RSA4096" => rsa(4096)?,
        "ECDSAP256" => KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256)?,
        "ECDSAP384" => KeyPair::generate_for(&rcgen::PKCS_ECDSA_P384_SHA384)?,
        "ED25519" => ed25519()?,
        other => anyhow::bail!("this node does not support the keyType {other}"),
    };
    let mut params = CertificateParams::default();
    params.distinguished_name = DistinguishedName::new();
    Ok((key.serialize_pem(), params.serialize_request(&key)?.der().to_vec()))
}

/// In version 1 of PKCS #8 (RFC 8410): ring would write version 2, which OpenSSL cannot read.
fn ed25519() -> Result<KeyPair, rcgen::Error> {
    const HEADER: [u8; 16] = [0x30, 0x2e, 2, 1, 0, 0x30, 5, 6, 3, 0x2b, 0x65, 0x70, 4, 0x22, 4, 0x20];
    let der = [&HEADER[..], &balsa_chance::random::<[u8; 32]>()].concat();
    KeyPair::from_pkcs8_der_and_sign_algo(&der.into(), &rcgen::PKCS_ED25519)
}

#[cfg(test)]
mod tests {
    use balsa_api::kind::Kind as _;
    use balsa_api::kinds::certificates::pod_request::POD_CERTIFICATE_REQUEST;
    use serde_json::{Value, from_value, json};

    use super::*;

    #[test]
    fn the_api_server_accepts_the_generated_keys() {
        for key_type in ["RSA3072", "ECDSAP256", "ECDSAP384", "ED25519"] {
            let (key, stub) = generate(key_type).unwrap();
            KeyPair::from_pem(&key).unwrap();
            let findings = POD_CERTIFICATE_REQUEST.validate_create(&json!({"spec": {"stubPKCS10Request": ByteString(stub)}}));
            assert!(
                findings.iter().all(|finding| !["spec", "spec.stubPKCS10Request"].contains(&finding.field.as_str())),
                "{findings:?}"
            );
        }
        assert!(generate("ECDSAP521").unwrap_err().to_string().contains("ECDSAP521"));
    }

    #[test]
    fn a_refusal_keeps_the_old_certificate() {
        let pending = |key: &str| Request::Pending { name: "r".to_owned(), key: key.to_owned() };
        let request = |kind: &str, mut status: Value| {
            let time = "2026-01-01T00:00:00Z";
            status["conditions"] =
                json!([{"type": kind, "status": "True", "reason": "R", "message": "m", "lastTransitionTime": time}]);
            PodCertificateRequest { status: from_value(status).unwrap(), ..PodCertificateRequest::default() }
        };
        let mut credential = Credential { issued: None, request: pending("first") };
        credential.observe(&PodCertificateRequest::default());
        assert!(credential.issued.is_none() && matches!(credential.request, Request::Pending { .. }));
        credential.observe(&request("Issued", json!({"certificateChain": "chain", "beginRefreshAt": "2026-01-01T12:00:00Z"})));
        assert!(matches!(credential.request, Request::None));
        credential.request = pending("second");
        credential.observe(&request("Denied", json!({})));
        assert!(matches!(&credential.request, Request::Refused(why) if why.contains("denied")));
        assert_eq!(credential.issued.unwrap().key, "first");
    }
}
