//! The story of requests for certificates, for [`super::world`]: people say yes and no, node agents are approved by
//! themselves, and nothing is signed before somebody said yes.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::atomic::{AtomicU32, Ordering};

use balsa_client_fake::{FakeApi, Written};
use balsa_process::lock::Mutex;
use balsa_process::pki::{Authority, not_after, signing_key_pem};
use k8s_openapi::ByteString;
use k8s_openapi::api::certificates::v1::{CertificateSigningRequest, CertificateSigningRequestCondition};
use k8s_openapi::jiff::Timestamp;
use serde_json::{Value, json};

use super::world::{State, Story, list, stories, text};
use crate::certificates::plan::{CLIENT, KUBELET_CLIENT};
use crate::certificates::signing::request_pem;
use crate::cluster_tests::typed;
use crate::common::time;

/// A request, and who sends it to whom: name, user, signer, whether the subject is a node's.
const KINDS: [(&str, &str, &str, bool); 5] = [
    ("own", "system:node:n1", KUBELET_CLIENT, true),
    ("bootstrap", "system:bootstrap:abcdef", KUBELET_CLIENT, true),
    ("forbidden", "nobody", KUBELET_CLIENT, true),
    ("wrong", "system:node:n1", KUBELET_CLIENT, false),
    ("person", "jane", CLIENT, false),
];
/// A request on which nobody decided for long.
const OLD: &str = "old";

struct Requests {
    pki: PathBuf,
    /// What is asked for, by kind.
    asked: BTreeMap<&'static str, String>,
    /// UIDs of what people removed.
    removed: Mutex<BTreeSet<String>>,
}

impl Requests {
    fn new() -> Self {
        static COUNT: AtomicU32 = AtomicU32::new(0);
        let number = COUNT.fetch_add(1, Ordering::Relaxed);
        let pki = std::env::temp_dir().join(format!("balsa-signing-story-{}-{number}", std::process::id()));
        Authority::open_or_create(&pki).unwrap();
        let key = rcgen::KeyPair::from_pem(&signing_key_pem().unwrap()).unwrap();
        let of = |node: bool| {
            let (name, groups) = if node { ("system:node:n1", ["system:nodes"]) } else { ("jane", ["people"]) };
            request_pem(&key, name, &groups, &[]).unwrap()
        };
        let asked = KINDS.iter().map(|kind| (kind.0, of(kind.3))).collect();
        Self { pki, asked, removed: Mutex::default() }
    }

    fn ask(&self, api: &FakeApi, name: &str, kind: (&'static str, &str, &str, bool), created: Option<&str>) {
        let mut object: CertificateSigningRequest = typed(json!({"metadata": {"name": name, "creationTimestamp": created}, "spec": {
            "request": "", "signerName": kind.2, "username": kind.1, "usages": ["digital signature", "client auth"], "expirationSeconds": 3600}}));
        object.spec.request = ByteString(self.asked[kind.0].clone().into_bytes());
        api.put(&object);
    }
}

impl Drop for Requests {
    fn drop(&mut self) {
        std::fs::remove_dir_all(&self.pki).ok();
    }
}

/// A person says yes or no, once.
fn decide(api: &FakeApi, name: &str, kind: &str) {
    api.change::<CertificateSigningRequest>("", name, |request| {
        let conditions = request.status.get_or_insert_default().conditions.get_or_insert_default();
        if conditions.is_empty() {
            conditions.push(CertificateSigningRequestCondition {
                type_: kind.to_owned(),
                status: "True".to_owned(),
                reason: Some("ByHand".to_owned()),
                message: Some("m".to_owned()),
                last_update_time: time::api(Timestamp::now()),
                ..CertificateSigningRequestCondition::default()
            });
        }
    });
}

fn has(request: &Value, kind: &str) -> bool {
    list(request, "/status/conditions").iter().any(|one| one["type"] == kind)
}

fn approved_by_itself(request: &Value) -> bool {
    list(request, "/status/conditions").iter().any(|one| one["reason"] == "AutoApproved")
}

fn certificate(request: &Value) -> &str {
    text(request, "/status/certificate")
}

/// Of which kind a request is: its name begins with it.
fn kind_of(request: &Value) -> &str {
    text(request, "/metadata/name").split('-').next().unwrap_or_default()
}

impl Story for Requests {
    const LATE: &'static [&'static str] = &["certificatesigningrequests"];

    fn flags(&self) -> Vec<String> {
        let file = |name: &str| self.pki.join(name).display().to_string();
        vec!["--cluster-signing-cert-file".to_owned(), file("ca.crt"), "--cluster-signing-key-file".to_owned(), file("ca.key")]
    }

    fn begin(&self, api: &FakeApi) {
        self.ask(api, OLD, KINDS[4], Some("2026-01-01T00:00:00Z"));
        for kind in KINDS {
            self.ask(api, &format!("{}-0", kind.0), kind, None);
        }
    }

    fn step(&self, api: &FakeApi, choice: u32) {
        let kind = KINDS[((choice >> 4) % 5) as usize];
        let name = format!("{}-{}", kind.0, (choice >> 8) % 2);
        let there = api.get::<CertificateSigningRequest>("", &name);
        match (choice % 6, there) {
            (0 | 1, None) => self.ask(api, &name, kind, None),
            (1, Some(found)) => {
                self.removed.lock().insert(found.metadata.uid.unwrap_or_default());
                api.remove::<CertificateSigningRequest>("", &name);
            }
            (2 | 3, Some(_)) => decide(api, &name, "Approved"),
            (4, Some(_)) => decide(api, &name, "Denied"),
            _ => {}
        }
    }

    fn forbidden(&self, _: &State, change: &Written, _: usize) -> Option<String> {
        let value = change.new.as_ref().or(change.old.as_ref()).filter(|_| change.resource.resource == "certificatesigningrequests")?;
        let name = text(value, "/metadata/name");
        let Some(new) = &change.new else {
            let asked = name == OLD || self.removed.lock().contains(text(value, "/metadata/uid"));
            return (!asked).then(|| format!("{name} was removed, and it is not old"));
        };
        let old = change.old.as_ref()?;
        let signed = certificate(old).is_empty() && !certificate(new).is_empty();
        if signed && (!has(old, "Approved") || has(old, "Denied") || has(old, "Failed")) {
            return Some(format!("{name} is signed, and nobody approved it: {}", old["status"]));
        }
        if signed && kind_of(new) == "wrong" {
            return Some(format!("{name} is signed, and its subject is no node's"));
        }
        if !certificate(old).is_empty() && certificate(old) != certificate(new) {
            return Some(format!("{name} has another certificate"));
        }
        let approved = approved_by_itself(new) && !approved_by_itself(old);
        let may = matches!(kind_of(new), "own" | "bootstrap") && !has(old, "Denied");
        let lost = ["Approved", "Denied", "Failed"].into_iter().find(|kind| has(old, kind) && !has(new, kind));
        match lost {
            Some(kind) => Some(format!("{name} is no longer {kind}")),
            None => (approved && !may).then(|| format!("{name} is approved, and it must not be")),
        }
    }

    fn missing(&self, state: &State) -> Option<String> {
        for request in state.all("certificatesigningrequests") {
            let name = text(request, "/metadata/name");
            let kind = kind_of(request);
            let signed: Option<ByteString> = Some(certificate(request)).filter(|text| !text.is_empty()).map(|text| typed(json!(text)));
            let valid = signed.as_ref().is_some_and(|signed| not_after(&signed.0).is_some());
            let right = match (has(request, "Denied"), has(request, "Approved")) {
                (true, _) => true,
                (false, true) if kind == "wrong" => has(request, "Failed") && signed.is_none(),
                (false, true) => valid,
                (false, false) => !matches!(kind, "own" | "bootstrap") && signed.is_none(),
            };
            if !right || name == OLD {
                return Some(format!("the end of {name}: {}", request["status"]));
            }
        }
        None
    }
}

stories! {
    requests_for_certificates: Requests::new(),
}
