//! `deploy/compose.yaml`: the default cluster as an ordinary compose file, which brings itself up in a clean clone.
//!
//! A test keeps it what [`render`] gives for the defaults; every cluster also gets a file in its state folder.

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result};
use serde_json::{Map, Value, json};

use crate::containers::body::LOG_LIMITS;
use crate::containers::dual_stack;
use crate::containers::spec::{Container, Network, containers};
use crate::images::{SHARED_TAG, own_tag};
use crate::layout::{DEFAULT_NAME, Layout, STATE};
use crate::plan::Stores;
use crate::wipe::is_generated;
use crate::{folder, owner, select};

/// Follows [`folder::COMPOSE_HEAD`].
const HEAD: &str = "\
: `docker compose up` in a clone builds the images where there are none, makes certificates,
# starts the cluster and writes a kubeconfig to .balsa/kubeconfig. Written by `cargo balsa up`. Works with compose v2 and with
# docker-compose 1.29.
#
# BALSA_STATE is the folder of certificates and data; after `cargo balsa up` deploy/.env names that cluster's. A node's folder has
# the same path in its container as outside, because the engine, which mounts volumes into pods, sees the outside one.
# BALSA_RUST and BALSA_DEBIAN are the images that the build starts from.
";

/// The folder where nothing names another.
const DEFAULT_STATE: &str = "/var/lib/balsa";

/// Checks the cluster's folder against this file, and makes certificates and the kubeconfig, before anything else starts.
const CERTIFICATES: &str = "certificates";

/// What every service has. The names of the images are not ours in any registry, so they are never pulled.
fn service(layout: &Layout, name: &str, image: &str, builds: bool, own: Value) -> (String, Value) {
    let mut service = json!({
        "image": image, "pull_policy": "never", "container_name": layout.container(name),
        "labels": {owner::CLUSTER: layout.cluster, owner::STATE: STATE},
    });
    if builds {
        // One program, and a stage of the Dockerfile for each image.
        let stage = image.trim_start_matches("balsa/").split(':').next();
        let arguments = ["RUST=${BALSA_RUST:-rust:1-trixie}", "DEBIAN=${BALSA_DEBIAN:-debian:trixie-slim}"];
        service["build"] = json!({"context": "..", "dockerfile": "deploy/Dockerfile", "target": stage, "args": arguments});
    }
    let is_set = |value: &Value| !value.is_null() && *value != json!([]) && *value != json!({});
    for (key, value) in own.as_object().into_iter().flatten().filter(|(_, value)| is_set(value)) {
        service[key] = value.clone();
    }
    (name.to_owned(), service)
}

/// The services that only a clone's file has.
fn preparations(layout: &Layout) -> [(String, Value); 3] {
    let Layout { cluster, api_port, store_port, .. } = layout;
    let flags = format!("--cluster={cluster} --api-port={api_port} --store-port={store_port} --state={STATE}");
    let certificates = json!({
        "network_mode": "none", "entrypoint": ["/balsa", "certificates"],
        "command": flags.split(' ').chain(["--kubeconfig=/clone/.balsa/kubeconfig"]).collect::<Vec<_>>(),
        "security_opt": ["label=disable"], "volumes": [format!("{STATE}:{STATE}"), "..:/clone"],
    });
    // Builders before BuildKit would compile everything for these at the same time.
    let after = |command: &str| json!({"depends_on": [CERTIFICATES], "network_mode": "none", "command": [command]});
    // Images that only pods use: busybox for the examples, and the proxy for Ingresses.
    [(CERTIFICATES, "apiserver", certificates), ("busybox", "busybox", after("true")), ("ingress", "ingress", after("--help"))]
        .map(|(name, image, own)| service(layout, name, &format!("balsa/{image}:{SHARED_TAG}"), true, own))
}

fn process(container: &Container, layout: &Layout, builds: bool) -> (String, Value) {
    let Container {
        service: name,
        image,
        hostname,
        command,
        network,
        port,
        volumes,
        capabilities,
        sysctls,
        host_processes,
        security,
    } = container;
    let map =
        |pairs: &[(&str, &str)]| pairs.iter().map(|(name, value)| ((*name).to_owned(), json!(value))).collect::<Map<_, _>>();
    // Compose would take a user's `$` for a variable.
    let escaped = |word: &String| word.split(STATE).map(|part| part.replace('$', "$$")).collect::<Vec<_>>().join(STATE);
    let own = json!({
        "depends_on": builds.then(|| json!({CERTIFICATES: {"condition": "service_completed_successfully"}})),
        "hostname": hostname, "restart": "always",
        "networks": match network {
            Network::Cluster(aliases) if aliases.is_empty() => json!(["cluster"]),
            Network::Cluster(aliases) => json!({"cluster": {"aliases": aliases}}),
            Network::None => Value::Null,
        },
        "network_mode": (*network == Network::None).then_some("none"),
        "pid": host_processes.then_some("host"),
        "cap_add": capabilities, "security_opt": security, "sysctls": map(sysctls),
        "logging": {"driver": "json-file", "options": map(&LOG_LIMITS)},
        "command": command.iter().map(escaped).collect::<Vec<_>>(),
        "ports": port.map(|(outside, inside)| [format!("127.0.0.1:{outside}:{inside}")]),
        "volumes": volumes,
    });
    service(layout, name, image, builds, own)
}

/// The compose file of a cluster. One that `builds` lies in a clone and needs nothing that `up` makes; any other is of a
/// cluster that exists.
fn render(layout: &Layout, builds: bool) -> Result<String> {
    let mut network = json!({"labels": {owner::CLUSTER: layout.cluster}});
    if let Some(subnet) = dual_stack::subnet(layout) {
        network["enable_ipv6"] = true.into();
        network["ipam"] = json!({"config": [{"subnet": subnet}]});
    }
    let all = match builds {
        true => containers(layout, &Stores::Bootstrap, SHARED_TAG),
        false => containers(layout, &Stores::Existing((1..=layout.stores).collect()), &own_tag()),
    };
    let processes = all.iter().map(|container| process(container, layout, builds));
    let services: Map<String, Value> = processes.chain(builds.then(|| preparations(layout)).into_iter().flatten()).collect();
    let text =
        balsa_api::decode::to_yaml(&json!({"networks": {"cluster": network}, "services": services})).context("compose.yaml")?;
    Ok(format!("{}{HEAD}{}", folder::COMPOSE_HEAD, text.replace(STATE, &format!("${{BALSA_STATE:-{DEFAULT_STATE}}}"))))
}

/// The `.env` that leads Compose to this cluster.
fn environment(layout: &Layout) -> String {
    let state = layout.state.display().to_string();
    let is_plain = crate::shell::shell_word(&state) == state;
    let state = if is_plain { state } else { format!("'{}'", state.replace('\'', "\\'")) };
    format!("BALSA_STATE={state}\nCOMPOSE_PROJECT_NAME={}\n", layout.cluster)
}

/// A file of the user's with this name stays.
fn write_generated(path: &Path, text: &str) -> Result<()> {
    if path.exists() && !is_generated(path) { Ok(()) } else { folder::write(path, text) }
}

/// Writes the cluster's compose file and its `.env` into its folder.
pub fn place(layout: &Layout) -> Result<()> {
    write_generated(&layout.state.join("compose.yaml"), &render(layout, false)?)?;
    write_generated(&layout.state.join(".env"), &environment(layout))
}

/// The checkout's `.env`, if its compose file takes over this cluster's containers.
fn checkouts_environment(layout: &Layout) -> Option<PathBuf> {
    select::repository().ok().filter(|_| layout.cluster == DEFAULT_NAME).map(|root| root.join("deploy/.env"))
}

/// Leads `docker compose up` in the checkout to this cluster's folder, where it finds the record.
pub fn select(layout: &Layout) -> Result<()> {
    checkouts_environment(layout).map_or(Ok(()), |path| write_generated(&path, &environment(layout)))
}

/// Undoes [`select`].
pub fn forget(layout: &Layout) {
    let is_of_this = |path: &PathBuf| fs::read_to_string(path).is_ok_and(|text| text == environment(layout));
    checkouts_environment(layout).filter(is_of_this).inspect(|path| drop(fs::remove_file(path)));
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::layout::testing::layout;

    #[test]
    fn the_committed_file_is_what_the_defaults_give() {
        let path = std::path::Path::new("../deploy/compose.yaml");
        let rendered = render(&layout(&[]), true).expect("rendered");
        if std::env::var_os("UPDATE_GOLDENFILES").is_some() {
            fs::write(path, &rendered).expect("written");
        }
        let committed = fs::read_to_string(path).expect("the committed file");
        assert!(committed == rendered, "run again with UPDATE_GOLDENFILES=1 and read the diff");
    }

    #[test]
    fn it_is_yaml_with_a_service_per_process() {
        let file: serde_yaml_ng::Value =
            serde_yaml_ng::from_str(&render(&layout(&["--nodes", "2", "--stores", "5"]), true).expect("rendered")).expect("YAML");
        let services = file["services"].as_mapping().expect("services");
        // Certificates and two images for pods; stores; apiservers, schedulers, controllers; the observer; nodes with their networks.
        assert_eq!(services.len(), 3 + 5 + 2 + 2 + 2 + 1 + 2 * 2);
    }

    #[test]
    fn a_node_may_have_less_memory_than_the_machine() {
        let text = render(&layout(&["--node-memory", "node2=512Mi"]), false).expect("rendered");
        assert_eq!(text.matches("- --memory=512Mi\n").count(), 1);
        let after = text.split("--node-name=node2").nth(1).expect("a second node");
        assert!(after.contains("--memory=512Mi"), "{after}");
    }

    #[test]
    fn a_real_etcd_takes_the_place_of_every_store() {
        let text = render(&layout(&["--etcd", "/usr/bin/etcd"]), false).expect("rendered");
        assert_eq!(text.matches("image: balsa/etcd:").count(), 3);
        assert!(!text.contains("balsa/store"), "{text}");
    }

    #[test]
    fn names_stay_text_and_no_image_is_pulled() {
        let text = render(&layout(&["--cluster", "2026", "--otlp-endpoint", "http://$h:1"]), true).expect("rendered");
        let file = balsa_api::decode::yaml(text.as_bytes()).expect("YAML").value;
        let mut services = file["services"].as_object().expect("services").values();
        assert!(services.all(|service| service["pull_policy"] == "never" && service["labels"][owner::CLUSTER] == "2026"));
        assert!(text.contains("--otlp-endpoint=http://$$h:1"), "{text}");
    }

    #[test]
    fn a_users_compose_file_stays() {
        let folder = tempfile::tempdir().expect("temp dir");
        fs::write(folder.path().join("compose.yaml"), "mine").expect("written");
        place(&layout(&["--state", folder.path().to_str().expect("text")])).expect("placed");
        assert_eq!(fs::read_to_string(folder.path().join("compose.yaml")).expect("read"), "mine");
        assert!(is_generated(&folder.path().join(".env")));
    }
}
