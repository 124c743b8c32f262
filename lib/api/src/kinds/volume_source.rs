//! What may be wrong with the sources of volumes that pods and PersistentVolumes have in common. Most of them no node of
//! ours can mount; they are checked all the same, so that a manifest means here what it means elsewhere.

use serde_json::{Value, json};

use crate::cursor::{At, object_mut, set_default, set_default_text};
use crate::field::FieldError;
use crate::validate::text::{label_problems, subdomain_problems};
use crate::validate::{each, needed, one_of};

type Findings = Vec<FieldError>;

/// Whose source it is.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Holder<'a> {
    /// A volume of a pod.
    Pod,
    /// The PersistentVolume of this name.
    Volume(&'a str),
}

/// Looks for the one source among `known`, in their order, and hands it to `check`. Others beside it are refused, but for
/// the one that Kubernetes forgets to refuse there.
pub fn only_one<'a>(
    findings: &mut Findings,
    holder: &At<'a>,
    known: &[&str],
    forgotten: Option<&str>,
    mut check: impl FnMut(&mut Findings, &str, &At<'a>),
) {
    let mut found = false;
    for name in known.iter().filter(|name| holder.has(name)) {
        let at = holder.get(name);
        if std::mem::replace(&mut found, true) && forgotten != Some(*name) {
            // Two have another spelling here.
            let shown = match *name {
                "cephfs" => "cephFS",
                "downwardAPI" => "downwarAPI",
                name => name,
            };
            findings.push(FieldError::forbidden(holder.sub(shown), "may not specify more than 1 volume type"));
        } else {
            check(findings, name, &at);
        }
    }
    if !found {
        findings.push(holder.required("must specify a volume type"));
    }
}

fn all_needed(findings: &mut Findings, at: &At<'_>, names: &[&str]) {
    for name in names {
        needed(findings, &at.get(name));
    }
}

/// Fills in what is left out of a pod's volume or of a PersistentVolume's spec.
pub fn default(holder: &mut Value) {
    for (source, field, value) in [
        ("hostPath", "type", json!("")),
        ("rbd", "pool", json!("rbd")),
        ("rbd", "user", json!("admin")),
        ("rbd", "keyring", json!("/etc/ceph/keyring")),
        ("iscsi", "iscsiInterface", json!("default")),
        ("azureDisk", "cachingMode", json!("ReadWrite")),
        ("azureDisk", "fsType", json!("ext4")),
        ("azureDisk", "readOnly", json!(false)),
        ("azureDisk", "kind", json!("Shared")),
        ("scaleIO", "storageMode", json!("ThinProvisioned")),
        ("scaleIO", "fsType", json!("xfs")),
    ] {
        if let Some(at) = object_mut(holder, source) {
            // An empty text says nothing in most of these types, and something behind a pointer.
            let kept = matches!(source, "hostPath" | "azureDisk");
            match value.as_str() {
                Some(text) if !kept => set_default_text(at, field, text),
                _ => set_default(at, field, value),
            }
        }
    }
}

/// Sources that need nothing but certain fields.
const NEEDED: [(&str, &[&str]); 8] = [
    ("persistentVolumeClaim", &["claimName"]),
    ("rbd", &["monitors", "image"]),
    ("cephfs", &["monitors"]),
    ("vsphereVolume", &["volumePath"]),
    ("photonPersistentDisk", &["pdID"]),
    ("portworxVolume", &["volumeID"]),
    ("scaleIO", &["gateway", "system", "volumeName"]),
    ("azureFile", &["secretName", "shareName"]),
];

/// What is wrong with one source.
pub fn check(findings: &mut Findings, name: &str, at: &At<'_>, holder: Holder<'_>) {
    let kept = holder != Holder::Pod;
    if let Some((_, fields)) = NEEDED.iter().find(|(known, _)| *known == name) {
        all_needed(findings, at, fields);
    }
    match name {
        "hostPath" => host_path(findings, at),
        "local" => {
            let path = at.get("path");
            if needed(findings, &path) {
                no_backsteps(findings, &path, &path.path);
            }
        }
        "gcePersistentDisk" => {
            // Findings name it so.
            let holder = at.path.strip_suffix(name).unwrap_or(&at.path);
            disk(findings, &At::new(format!("{holder}persistentDisk"), at.value), "pdName");
        }
        "awsElasticBlockStore" => disk(findings, at, "volumeID"),
        "nfs" => {
            all_needed(findings, at, &["server", "path"]);
            if !at.get("path").str().starts_with('/') {
                findings.push(at.get("path").invalid("must be an absolute path"));
            }
        }
        "glusterfs" => {
            all_needed(findings, at, &["endpoints", "path"]);
            let namespace = at.get("endpointsNamespace");
            if namespace.is_set() && namespace.is_empty() {
                findings.push(namespace.invalid("if the endpointnamespace is set, it must be a valid namespace name"));
            } else if namespace.is_set() {
                each(findings, &namespace, &label_problems(namespace.str()));
            }
        }
        "azureFile" if at.get("secretNamespace").is_set() => all_needed(findings, at, &["secretNamespace"]),
        "cinder" => {
            all_needed(findings, at, &["volumeID"]);
            secret(findings, &at.get("secretRef"), kept);
        }
        "storageos" => {
            let (volume, namespace) = (at.get("volumeName"), at.get("volumeNamespace"));
            if needed(findings, &volume) {
                each(findings, &volume, &label_problems(volume.str()));
            }
            if !namespace.is_empty() {
                each(findings, &namespace, &label_problems(namespace.str()));
            }
            secret(findings, &at.get("secretRef"), kept);
        }
        "iscsi" => iscsi(findings, at, holder),
        "fc" => fibre_channel(findings, at),
        "quobyte" => quobyte(findings, at),
        "flocker" => flocker(findings, at),
        "flexVolume" => flex(findings, at),
        "azureDisk" => azure_disk(findings, at),
        "csi" => csi(findings, at, kept),
        _ => {}
    }
}

fn secret(findings: &mut Findings, at: &At<'_>, kept: bool) {
    if at.is_set() {
        all_needed(findings, at, if kept { &["name", "namespace"] } else { &["name"] });
    }
}

/// A relative path that stays inside.
pub fn descending_path(findings: &mut Findings, at: &At<'_>, path: &str) {
    if at.str().starts_with('/') {
        findings.push(FieldError::invalid(path, at.str(), "must be a relative path"));
    }
    no_backsteps(findings, at, path);
}

/// A path without `..`.
pub fn no_backsteps(findings: &mut Findings, at: &At<'_>, path: &str) {
    if at.str().split('/').any(|part| part == "..") {
        findings.push(FieldError::invalid(path, at.str(), "must not contain '..'"));
    }
}

fn host_path(findings: &mut Findings, at: &At<'_>) {
    let path = at.get("path");
    if !needed(findings, &path) {
        return;
    }
    no_backsteps(findings, &path, &path.path);
    let known = ["", "BlockDevice", "CharDevice", "Directory", "DirectoryOrCreate", "File", "FileOrCreate", "Socket"];
    let r#type = at.get("type");
    if r#type.is_set() {
        one_of(findings, &r#type, &known);
    }
}

fn disk(findings: &mut Findings, at: &At<'_>, id: &str) {
    all_needed(findings, at, &[id]);
    let partition = at.get("partition");
    if partition.int().is_some_and(|number| !(0..=255).contains(&number)) {
        findings.push(partition.invalid("must be between 1 and 255, inclusive"));
    }
}

fn unit(findings: &mut Findings, at: &At<'_>) {
    if at.int().is_some_and(|number| !(0..=255).contains(&number)) {
        findings.push(at.invalid("must be between 0 and 255, inclusive"));
    }
}

/// Whether the name of an iSCSI node begins as one of the three sorts; and then, whether it is written as that sort is.
fn iscsi_name(name: &str) -> (bool, bool) {
    let id = |rest: &str, length: usize| {
        // One character of any sort stands between the sort and the number.
        let mut rest = rest.chars();
        rest.next().is_some() && rest.clone().count() == length && rest.all(|c| c.is_ascii_alphanumeric())
    };
    if name.starts_with("iqn") {
        let dated = |rest: &str| {
            let (Some(date), Some(rest)) = (rest.get(..8), rest.get(8..)) else { return false };
            let shape = date.chars().zip("0000-00.".chars());
            let is_date = shape.into_iter().all(|(c, wanted)| if wanted == '0' { c.is_ascii_digit() } else { c == wanted });
            let (authority, target) = rest.split_once(':').unwrap_or((rest, ""));
            is_date
                && !authority.is_empty()
                && authority.chars().all(|c| c.is_ascii_alphanumeric() || "-.".contains(c))
                && !target.is_empty()
                && !target.contains(|c: char| ",;*&$|".contains(c) || c.is_ascii_whitespace())
        };
        (true, name.match_indices("iqn.").any(|(at, found)| dated(&name[at + found.len()..])))
    } else if let Some(rest) = name.strip_prefix("eui") {
        (true, id(rest, 16))
    } else if let Some(rest) = name.strip_prefix("naa") {
        (true, id(rest, 32))
    } else {
        (false, false)
    }
}

fn iscsi(findings: &mut Findings, at: &At<'_>, holder: Holder<'_>) {
    const SORT: &str = "must be valid format starting with iqn, eui, or naa";
    const FORM: &str = "must be valid format";
    let sort = if holder == Holder::Pod { SORT } else { FORM };
    let (portal, name, initiator) = (at.get("targetPortal"), at.get("iqn"), at.get("initiatorName"));
    needed(findings, &portal);
    if let Holder::Volume(volume) = holder
        && initiator.is_set()
        && volume.len() + 1 + portal.str().len() > 64
    {
        let detail = "Total length of <volume name>:<iscsi.targetPortal> must be under 64 characters if iscsi.initiatorName is specified.";
        findings.push(FieldError::invalid(at.sub("targetportal"), portal.str(), detail));
    }
    if needed(findings, &name) {
        match iscsi_name(name.str()) {
            (false, _) => findings.push(name.invalid(sort)),
            (true, false) => findings.push(name.invalid(FORM)),
            (true, true) => {}
        }
    }
    unit(findings, &at.get("lun"));
    if (at.get("chapAuthDiscovery").is_true() || at.get("chapAuthSession").is_true()) && !at.get("secretRef").is_set() {
        findings.push(at.get("secretRef").required(""));
    }
    if holder != Holder::Pod {
        secret(findings, &at.get("secretRef"), false);
    }
    if initiator.is_set() {
        let detail = match iscsi_name(initiator.str()) {
            (false, _) => sort,
            (true, false) => FORM,
            (true, true) => return,
        };
        findings.push(FieldError::invalid(at.sub("initiatorname"), initiator.str(), detail));
    }
}

fn fibre_channel(findings: &mut Findings, at: &At<'_>) {
    let (names, ids, lun) = (at.get("targetWWNs"), at.get("wwids"), at.get("lun"));
    match (names.len() > 0, ids.len() > 0) {
        (false, false) => findings.push(names.required("must specify either targetWWNs or wwids, but not both")),
        (true, true) => findings.push(names.invalid("targetWWNs and wwids can not be specified simultaneously")),
        _ => {}
    }
    if names.len() > 0 && !lun.is_set() {
        findings.push(lun.required("lun is required if targetWWNs is specified"));
    } else if names.len() > 0 {
        unit(findings, &lun);
    }
}

fn quobyte(findings: &mut Findings, at: &At<'_>) {
    const REGISTRY: &str = "must be a host:port pair or multiple pairs separated by commas";
    let registry = at.get("registry");
    if registry.is_empty() {
        findings.push(registry.required(REGISTRY));
    } else if at.get("tenant").str().len() >= 65 {
        findings.push(at.get("tenant").required("must be a UUID and may not exceed a length of 64 characters"));
    } else {
        let is_pair = |pair: &str| match pair.strip_prefix('[') {
            Some(rest) => rest.split_once("]:").is_some_and(|(_, port)| !port.contains(':')),
            None => pair.matches(':').count() == 1,
        };
        let bad = registry.str().split(',').filter(|pair| !is_pair(pair));
        findings.extend(bad.map(|_| registry.invalid(REGISTRY)));
    }
    needed(findings, &at.get("volume"));
}

fn flocker(findings: &mut Findings, at: &At<'_>) {
    let (name, id) = (at.get("datasetName"), at.get("datasetUUID"));
    match (name.is_empty(), id.is_empty()) {
        (true, true) => findings.push(at.required("one of datasetName and datasetUUID is required")),
        (false, false) => {
            let detail = "datasetName and datasetUUID can not be specified simultaneously";
            findings.push(FieldError::invalid(at.path.clone(), "resource", detail));
        }
        _ => {}
    }
    if name.str().contains('/') {
        findings.push(name.invalid("must not contain '/'"));
    }
}

fn flex(findings: &mut Findings, at: &At<'_>) {
    needed(findings, &at.get("driver"));
    for (key, option) in at.get("options").entries() {
        let namespace = format!(".{}", key.split('/').next().unwrap_or(key).to_lowercase());
        if namespace.ends_with(".kubernetes.io") || namespace.ends_with(".k8s.io") {
            let detail = "kubernetes.io and k8s.io namespaces are reserved";
            findings.push(FieldError::invalid(option.path, key, detail));
        }
    }
}

fn azure_disk(findings: &mut Findings, at: &At<'_>) {
    const MANAGED: &str = "/subscriptions/{sub-id}/resourcegroups/{group-name}/providers/microsoft.compute/disks/{disk-id}";
    const BLOB: &str = "https://{account-name}.blob.core.windows.net/{container-name}/{disk-name}.vhd";
    all_needed(findings, at, &["diskName", "diskURI"]);
    let (caching, kind, uri) = (at.get("cachingMode"), at.get("kind"), at.get("diskURI"));
    if caching.is_set() {
        one_of(findings, &caching, &["None", "ReadOnly", "ReadWrite"]);
    }
    if !kind.is_set() {
        return;
    }
    one_of(findings, &kind, &["Dedicated", "Managed", "Shared"]);
    let (start, shown) = if kind.str() == "Managed" { ("/subscriptions/", MANAGED) } else { ("https://", BLOB) };
    if !uri.str().starts_with(start) {
        findings.push(uri.not_supported(&[shown]));
    }
}

const SECRETS: [&str; 4] =
    ["controllerPublishSecretRef", "controllerExpandSecretRef", "nodePublishSecretRef", "nodeExpandSecretRef"];

fn csi(findings: &mut Findings, at: &At<'_>, kept: bool) {
    super::csi::driver_name(findings, &at.get("driver"));
    if !kept {
        let name = at.at("nodePublishSecretRef.name");
        if at.get("nodePublishSecretRef").is_set() && needed(findings, &name) {
            let problems = subdomain_problems(name.str());
            findings.extend(problems.iter().map(|problem| FieldError::invalid(at.sub("name"), name.str(), problem)));
        }
        return;
    }
    needed(findings, &at.get("volumeHandle"));
    for secret in SECRETS.map(|name| at.get(name)).iter().filter(|secret| secret.is_set()) {
        let (name, namespace) = (secret.get("name"), secret.get("namespace"));
        if needed(findings, &name) {
            each(findings, &name, &subdomain_problems(name.str()));
        }
        if needed(findings, &namespace) {
            each(findings, &namespace, &label_problems(namespace.str()));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn said(name: &str, source: Value, holder: Holder<'_>) -> Vec<String> {
        let mut findings = Vec::new();
        check(&mut findings, name, &At::new(format!("v.{name}"), &source), holder);
        findings.iter().map(ToString::to_string).collect()
    }

    #[test]
    fn names_of_iscsi_nodes() {
        for (name, expected) in [
            ("iqn.2001-04.com.example:storage.kube.sys1.xyz", (true, true)), ("iqn.2001-04.com.example", (true, false)),
            ("iqn.x", (true, false)), ("eui.0123456789abcdef", (true, true)), ("eui.0123", (true, false)),
            ("naa.0123456789abcdef0123456789abcdef", (true, true)), ("nothing", (false, false)),
        ] {
            assert_eq!(iscsi_name(name), expected, "{name}");
        }
    }

    #[test]
    fn sources_in_kubernetes_words() {
        let cases = [
            ("nfs", json!({"server": "s", "path": "p"}), "v.nfs.path: Invalid value: \"p\": must be an absolute path"),
            ("gcePersistentDisk", json!({"pdName": "d", "partition": 300}), "v.persistentDisk.partition: Invalid value: 300: must be between 1 and 255, inclusive"),
            ("flocker", json!({}), "v.flocker: Required value: one of datasetName and datasetUUID is required"),
            ("flexVolume", json!({"driver": "d", "options": {"x.k8s.io/a": "b"}}), "v.flexVolume.options[x.k8s.io/a]: Invalid value: \"x.k8s.io/a\": kubernetes.io and k8s.io namespaces are reserved"),
            ("quobyte", json!({"registry": "host", "volume": "v"}), "v.quobyte.registry: Invalid value: \"host\": must be a host:port pair or multiple pairs separated by commas"),
            ("fc", json!({"targetWWNs": ["a"]}), "v.fc.lun: Required value: lun is required if targetWWNs is specified"),
            ("cinder", json!({"volumeID": "v", "secretRef": {}}), "v.cinder.secretRef.name: Required value"),
        ];
        for (name, source, expected) in cases {
            assert_eq!(said(name, source, Holder::Pod), [expected]);
        }
        let secret = json!({"driver": "d.example.com", "volumeHandle": "h", "nodeExpandSecretRef": {"name": "s"}});
        assert_eq!(said("csi", secret, Holder::Volume("v")), ["v.csi.nodeExpandSecretRef.namespace: Required value"]);
    }

    #[test]
    fn one_source_and_no_more() {
        let mut findings = Vec::new();
        let volume = json!({"cephfs": {"monitors": ["m"]}, "nfs": {"server": "s", "path": "/"}});
        only_one(&mut findings, &At::new("v", &volume), &["nfs", "cephfs"], None, |_, name, _| assert_eq!(name, "nfs"));
        assert_eq!(findings[0].to_string(), "v.cephFS: Forbidden: may not specify more than 1 volume type");
        only_one(&mut findings, &At::new("v", &json!({})), &["nfs"], None, |_, _, _| {});
        assert_eq!(findings[1].to_string(), "v: Required value: must specify a volume type");
        only_one(&mut findings, &At::new("v", &volume), &["nfs", "cephfs"], Some("cephfs"), |_, _, _| {});
        assert_eq!(findings.len(), 2);
    }
}
