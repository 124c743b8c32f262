//! `deploy/compose.yaml`: the default cluster as an ordinary compose file, which brings itself up in a clean clone.
//!
//! A test keeps it what [`render`] gives for the defaults; every cluster also gets a file in its state folder.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result};
use balsa_host::machine::MOUNTED_ROOT;
use serde_json::{Map, Value, json};

use crate::containers::body::LOG_LIMITS;
use crate::containers::spec::{Container, Network, containers};
use crate::containers::{POD_STOPPER, dual_stack};
use crate::images::{SHARED_TAG, own_tag};
use crate::layout::{DEFAULT_NAME, HTTP_PORT, HTTPS_PORT, Layout, MOUNT, NODE_CIDR, PAGE_PORT, STATE, VOLUME};
use crate::plan::Stores;
use crate::session::{NO_LABELS, NODE_CAPABILITIES, UNCONFINED};
use crate::wipe::is_generated;
use crate::{folder, owner, select};

/// Follows [`folder::COMPOSE_HEAD`].
const HEAD: &str = "\
. It is generated; docs/COMPOSE.md says how to use the one in a clone.
#
# BALSA_STATE names a folder for certificates and data, in place of the volume. BALSA_HTTP_PORT and BALSA_HTTPS_PORT move the ports of
# Ingresses, BALSA_PAGE_PORT that of the page, BALSA_NODE_CIDR the network. BALSA_RUST and BALSA_DEBIAN are the images that the build
# starts from.
";

/// Where containers have the clone.
pub const CLONE: &str = "/clone";
/// Checks the cluster's state against this file, and makes certificates and the kubeconfig, before anything else starts.
const CERTIFICATES: &str = "certificates";
/// Exits when the nodes are Ready.
const READY: &str = "ready";

/// The cluster of the clone's file.
pub fn default_layout() -> Layout {
    let (http_port, https_port, node_cidr) = (Some(HTTP_PORT), Some(HTTPS_PORT), Some(NODE_CIDR.to_owned()));
    Layout { in_volume: true, http_port, https_port, page_port: Some(PAGE_PORT), node_cidr, ..Layout::default() }
}

/// What every service has. The names of the images are not ours in any registry, so they are never pulled.
fn service(layout: &Layout, name: &str, image: &str, own: Value) -> (String, Value) {
    let mut service = json!({
        "image": image, "pull_policy": "never", "container_name": layout.container(name),
        "labels": {owner::CLUSTER: layout.cluster, owner::STATE: STATE},
    });
    let is_set = |value: &Value| !value.is_null() && *value != json!([]) && *value != json!({});
    for (key, value) in own.as_object().into_iter().flatten().filter(|(_, value)| is_set(value)) {
        service[key] = value.clone();
    }
    (name.to_owned(), service)
}

/// The services that only a clone's file has.
fn helpers(layout: &Layout) -> [(String, Value); 6] {
    let Layout { cluster, api_port, store_port, .. } = layout;
    let (state, clone, root) = (format!("{STATE}:{MOUNT}"), format!("..:{CLONE}"), format!("/:{MOUNTED_ROOT}"));
    // As a node agent, to find the engine and to probe its machine.
    let on_machine = |words: &[&str], volumes: &[&str], more: Value| {
        let volumes = [&[root.as_str()], volumes].concat();
        let entrypoint = [&["/balsa"], words].concat();
        let mut own = json!({
            "entrypoint": entrypoint, "network_mode": "none", "pid": "host", "volumes": volumes,
            "cap_add": NODE_CAPABILITIES, "security_opt": [NO_LABELS, UNCONFINED],
        });
        own.as_object_mut().into_iter().for_each(|own| own.extend(more.as_object().cloned().unwrap_or_default()));
        own
    };
    let flags = format!(
        "--cluster={cluster} --api-port={api_port} --store-port={store_port} --http-port={HTTP_PORT} --https-port={HTTPS_PORT} \
         --page-port={PAGE_PORT} --node-cidr={NODE_CIDR} --state={MOUNT} --source={STATE} --kubeconfig={CLONE}/.balsa/kubeconfig"
    );
    let certificates = on_machine(&["certificates"], &[&state, &clone], json!({"command": Vec::from_iter(flags.split(' '))}));
    let stopper = json!({"restart": "always", "stop_grace_period": "60s"});
    let stopper = on_machine(&["stop-pods", &format!("--cluster={cluster}")], &[&format!("{state}:ro")], stopper);
    let ready = json!({
        "entrypoint": ["/balsa", "await-ready"], "network_mode": "service:apiserver1", "volumes": [format!("{state}:ro")],
        "security_opt": [NO_LABELS],
    });
    let toolbox = json!({"profiles": ["cli"], "working_dir": CLONE, "environment": {"BALSA_CLUSTER": cluster}});
    let toolbox = on_machine(&["toolbox", &format!("--source={STATE}"), "--"], &[&state, &clone], toolbox);
    // Images that only pods use: busybox for the examples, and the proxy for Ingresses.
    let exits = |command: &str| json!({"network_mode": "none", "command": [command]});
    let all = [
        (CERTIFICATES, "nodeagent", certificates),
        (POD_STOPPER, "nodeagent", stopper),
        (READY, "apiserver", ready),
        ("busybox", "busybox", exits("true")),
        ("ingress", "ingress", exits("--version")),
        ("balsa", "cli", toolbox),
    ];
    all.map(|(name, image, own)| service(layout, name, &format!("balsa/{image}:{SHARED_TAG}"), own))
}

/// What a service of the clone's file starts after, and stops before.
///
/// `up --wait` accepts only those exits that some service waits for. At `down` the agents go first, so that nothing restarts the
/// pods, and these keep their network and the API while they terminate.
fn dependencies(layout: &Layout, name: &str) -> Value {
    let nodes = layout.node_names();
    let (exited, started): (&[&str], Vec<String>) = match name {
        CERTIFICATES | "balsa" => return Value::Null,
        "door" => (&[READY, "busybox", "ingress"], Vec::new()),
        READY => (&[], nodes.into_iter().chain(["apiserver1".to_owned()]).collect()),
        POD_STOPPER => (&[], nodes.iter().map(|node| format!("{node}-net")).chain(layout.apiserver_names()).collect()),
        _ if nodes.iter().any(|node| node == name) => (&[], vec![POD_STOPPER.to_owned()]),
        _ if name.starts_with("apiserver") => (&[], layout.store_names()),
        _ => (&[], Vec::new()),
    };
    let exited = exited
        .iter()
        .chain([&CERTIFICATES])
        .map(|name| ((*name).to_owned(), json!({"condition": "service_completed_successfully"})));
    Value::Object(exited.chain(started.into_iter().map(|name| (name, json!({"condition": "service_started"})))).collect())
}

/// Orders the services of the clone's file, and lets one service build each image: a stage of the Dockerfile.
fn complete(layout: &Layout, services: &mut Map<String, Value>) {
    let mut built = BTreeSet::new();
    for (name, service) in services {
        let stage =
            service["image"].as_str().and_then(|image| image.strip_prefix("balsa/")?.split(':').next()).map(str::to_owned);
        if built.insert(stage.clone()) {
            let arguments = ["RUST=${BALSA_RUST:-rust:1-trixie}", "DEBIAN=${BALSA_DEBIAN:-debian:trixie-slim}"];
            service["build"] = json!({"context": "..", "dockerfile": "deploy/Dockerfile", "target": stage, "args": arguments});
        }
        match dependencies(layout, name) {
            // Each `run` gets a name of its own, and is no process of the cluster.
            Value::Null if name == "balsa" => service
                .as_object_mut()
                .into_iter()
                .for_each(|own| own.retain(|key, _| !["container_name", "labels"].contains(&key.as_str()))),
            Value::Null => {}
            after => service["depends_on"] = after,
        }
    }
}

fn process(container: &Container, layout: &Layout) -> (String, Value) {
    let Container {
        service: name,
        image,
        hostname,
        command,
        network,
        ports,
        hosts,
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
        "hostname": hostname, "restart": "always",
        "networks": match network {
            Network::Cluster(aliases) if aliases.is_empty() => json!(["cluster"]),
            Network::Cluster(aliases) => json!({"cluster": {"aliases": aliases}}),
            Network::None | Network::Host => Value::Null,
        },
        "network_mode": (*network == Network::None).then_some("none"),
        "pid": host_processes.then_some("host"),
        "cap_add": capabilities, "security_opt": security, "sysctls": map(sysctls),
        "logging": {"driver": "json-file", "options": map(&LOG_LIMITS)},
        "command": command.iter().map(escaped).collect::<Vec<_>>(),
        "ports": Vec::from_iter(ports.iter().map(|(outside, inside)| format!("127.0.0.1:{outside}:{inside}"))),
        "volumes": volumes, "extra_hosts": hosts,
    });
    service(layout, name, image, own)
}

/// The compose file of a cluster. One that `builds` lies in a clone and needs nothing that `up` makes; any other is of a
/// cluster that exists.
fn render(layout: &Layout, builds: bool) -> Result<String> {
    let labels = json!({owner::CLUSTER: layout.cluster});
    let mut network = json!({"name": layout.network(), "labels": labels});
    let subnets = Vec::from_iter(
        layout.node_cidr.clone().into_iter().chain(dual_stack::subnet(layout)).map(|subnet| json!({"subnet": subnet})),
    );
    if !subnets.is_empty() {
        network["ipam"] = json!({"config": subnets});
    }
    if layout.dual_stack {
        network["enable_ipv6"] = true.into();
    }
    let all = match builds {
        true => containers(layout, &Stores::Bootstrap, SHARED_TAG),
        false => containers(layout, &Stores::Existing((1..=layout.stores).collect()), &own_tag()),
    };
    let mut services: Map<String, Value> = all.iter().map(|container| process(container, layout)).collect();
    let mut variables = vec![(STATE.to_owned(), format!("${{BALSA_STATE:-{VOLUME}}}"))];
    if builds {
        services.extend(helpers(layout));
        complete(layout, &mut services);
        let ports = [("HTTP_PORT", HTTP_PORT), ("HTTPS_PORT", HTTPS_PORT), ("PAGE_PORT", PAGE_PORT)];
        let defaults =
            ports.into_iter().map(|(name, port)| (name, port.to_string())).chain([("NODE_CIDR", NODE_CIDR.to_owned())]);
        variables.extend(defaults.map(|(name, value)| (value.clone(), format!("${{BALSA_{name}:-{value}}}"))));
    }
    let mut file = json!({"networks": {"cluster": network}, "services": services});
    if layout.in_volume {
        file["volumes"] = json!({VOLUME: {"name": layout.volume(), "labels": labels}});
    }
    let text = balsa_api::decode::to_yaml(&file).context("compose.yaml")?;
    let text = variables.iter().fold(text, |text, (value, variable)| text.replace(value, variable));
    Ok(format!("{}{HEAD}{text}", folder::COMPOSE_HEAD))
}

/// The `.env` that leads Compose to this cluster.
pub fn environment(layout: &Layout) -> String {
    let state = if layout.in_volume { VOLUME.to_owned() } else { layout.state.display().to_string() };
    let is_plain = crate::shell::shell_word(&state) == state;
    let state = if is_plain { state } else { format!("'{}'", state.replace('\'', "\\'")) };
    format!("BALSA_STATE={state}\nCOMPOSE_PROJECT_NAME={}\n", layout.cluster)
}

/// A file of the user's with this name stays.
pub fn write_generated(path: &Path, text: &str) -> Result<()> {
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

/// Leads `docker compose up` in the checkout to this cluster's state, where it finds the record.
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
        let rendered = render(&default_layout(), true).expect("rendered");
        if std::env::var_os("UPDATE_GOLDENFILES").is_some() {
            fs::write(path, &rendered).expect("written");
        }
        let committed = fs::read_to_string(path).expect("the committed file");
        assert!(committed == rendered, "run again with UPDATE_GOLDENFILES=1 and read the diff");
    }

    #[test]
    fn each_image_is_built_once_and_each_exit_is_awaited() {
        let file: Value = serde_yaml_ng::from_str(&render(&default_layout(), true).expect("rendered")).expect("YAML");
        let services = file["services"].as_object().expect("services");
        for (name, service) in services {
            let builders = services.values().filter(|other| other["image"] == service["image"] && other["build"].is_object());
            assert_eq!((builders.count(), &service["pull_policy"]), (1, &json!("never")), "{name}");
            let is_awaited =
                services.values().any(|other| other["depends_on"][name]["condition"] == "service_completed_successfully");
            assert_eq!(is_awaited, service["restart"] != "always" && name != "balsa", "{name}");
        }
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
        let text = render(&layout(&["--cluster", "2026", "--otlp-endpoint", "http://$h:1"]), false).expect("rendered");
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
