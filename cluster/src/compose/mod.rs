//! `deploy/compose.yaml`: the default cluster as an ordinary compose file, which brings itself up in a clean clone.
//!
//! A test keeps it what `of_clone` gives. A release carries the same for its published images, and every cluster gets a file in its
//! state folder.

pub mod in_container;
pub mod pod_stopper;

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result, ensure};
use balsa_api::machines::BALANCER_PORT;
use serde_json::{Map, Value, json};

use crate::containers::body::LOG_LIMITS;
use crate::containers::spec::{Container, Network, containers};
use crate::containers::{POD_STOPPER, dual_stack};
use crate::definition::layout::{
    BALANCER, DEFAULT_NAME, HTTP_PORT, HTTPS_PORT, Layout, MOUNT, NODE_CIDR, PAGE_PORT, STATE, VOLUME,
};
use crate::definition::shape::Port;
use crate::definition::{owner, published};
use crate::disk::folder;
use crate::disk::wipe::is_generated;
use crate::docker::images::{self, SHARED_TAG, own_tag};
use crate::docker::session::{NO_LABELS, NODE_CAPABILITIES, UNCONFINED, root_mount};
use crate::plan::Stores;
use crate::state::select;

/// Follows [`folder::COMPOSE_HEAD`].
const HEAD: &str = "\
. It is generated; docs/guides/COMPOSE.md says how to use that of a clone or a release, and what the variables mean.
";

/// Where containers have the clone.
pub const CLONE: &str = "/clone";
/// Checks the cluster's state against this file, and makes certificates and the kubeconfig, before anything else starts.
pub const CERTIFICATES: &str = "certificates";
/// Exits when the nodes are Ready.
const READY: &str = "ready";
/// Runs the user's verbs.
const TOOLBOX: &str = "balsa";
/// An attached `up` shows the output of these services. One of them keeps running: else `up` would return.
const ATTACHED: [&str; 4] = [CERTIFICATES, READY, POD_STOPPER, TOOLBOX];
/// The source of the [`root_mount`]. A variable cannot remove a mount, so by default it is of an empty file.
const HOST_ROOT: &str = "${BALSA_HOST_ROOT:-/dev/null}";

/// The cluster of the clone's file.
pub fn default_layout() -> Layout {
    let (http_port, https_port, node_cidr) = (Some(HTTP_PORT), Some(HTTPS_PORT), Some(NODE_CIDR.to_owned()));
    let api_balancer_port = Some(BALANCER_PORT);
    Layout {
        in_volume: true,
        api_balancer_port,
        http_port,
        https_port,
        page_port: Some(PAGE_PORT),
        node_cidr,
        ..Layout::default()
    }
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

/// The variable for a service's published port: `${BALSA_API_PORT:-6443}`, `${BALSA_STORE2_PORT:-22379}`.
fn port_variable(service: &str, port: u16) -> String {
    let name = service.trim_end_matches('1').replace("apiserver", "api").to_uppercase();
    format!("${{BALSA_{name}_PORT:-{port}}}")
}

/// The services that a cluster's own file lacks.
fn helpers(layout: &Layout) -> [(String, Value); 6] {
    let Layout { cluster, api_port, store_port, .. } = layout;
    let (state, clone, root) = (format!("{STATE}:{MOUNT}"), format!("..:{CLONE}"), root_mount(HOST_ROOT));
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
        "--cluster={cluster} --api-port={api_port} --api-balancer-port={BALANCER_PORT} --store-port={store_port} \
         --http-port={HTTP_PORT} --https-port={HTTPS_PORT} --page-port={PAGE_PORT} \
         --node-cidr={NODE_CIDR} --state={MOUNT} --source={STATE} --kubeconfig={CLONE}/.balsa/kubeconfig"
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
        (TOOLBOX, "cli", toolbox),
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
        CERTIFICATES | TOOLBOX => return Value::Null,
        "door" => (&[READY, "busybox", "ingress"], Vec::new()),
        READY => (&[], nodes.into_iter().chain(["apiserver1", BALANCER].map(str::to_owned)).collect()),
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

/// `store` of `balsa/store:1`.
fn image_name(image: &Value) -> Option<String> {
    Some(image.as_str()?.strip_prefix("balsa/")?.split(':').next()?.to_owned())
}

/// Orders the services of the clone's file, and lets one service build each image: a stage of the Dockerfile.
fn complete(layout: &Layout, services: &mut Map<String, Value>) {
    let mut built = BTreeSet::new();
    for (name, service) in services {
        let stage = image_name(&service["image"]);
        if built.insert(stage.clone()) {
            let arguments = ["RUST=${BALSA_RUST:-rust:1.100-trixie}", "DEBIAN=${BALSA_DEBIAN:-debian:trixie-slim}"];
            service["build"] = json!({"context": "..", "dockerfile": "deploy/Dockerfile", "target": stage, "args": arguments});
        }
        match dependencies(layout, name) {
            // Each `run` gets a name of its own, and is no process of the cluster.
            Value::Null if name == TOOLBOX => service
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
        second_network,
        ports: _,
        published: _,
        hosts,
        volumes,
        capabilities,
        is_confined,
        devices,
        sysctls,
        host_processes,
        root,
        security,
        lacks: _,
    } = container;
    let map =
        |pairs: &[(&str, &str)]| pairs.iter().map(|(name, value)| ((*name).to_owned(), json!(value))).collect::<Map<_, _>>();
    // Compose would take a user's `$` for a variable.
    let escaped = |word: &String| word.split(STATE).map(|part| part.replace('$', "$$")).collect::<Vec<_>>().join(STATE);
    let binding = |port: &Port| {
        format!("{}:{}", std::net::SocketAddr::new(port.host_address(), port.host_port), port.inside().trim_end_matches("/tcp"))
    };
    let own = json!({
        "hostname": hostname, "restart": "always",
        "networks": match network {
            Network::Cluster(aliases) if aliases.is_empty() && second_network.is_none() => json!(["cluster"]),
            Network::Cluster(aliases) => json!({"cluster": {"aliases": aliases}}),
            Network::None | Network::Host => Value::Null,
        },
        "network_mode": (*network == Network::None).then_some("none"),
        "pid": host_processes.then_some("host"),
        "cap_drop": is_confined.then_some(["ALL"]),
        "cap_add": capabilities, "device_cgroup_rules": devices, "security_opt": security, "sysctls": map(sysctls),
        "logging": {"driver": "json-file", "options": map(&LOG_LIMITS)},
        "command": command.iter().map(escaped).collect::<Vec<_>>(),
        "ports": Vec::from_iter(container.bindings().iter().map(binding)),
        "volumes": volumes, "extra_hosts": hosts,
    });
    let (name, mut service) = service(layout, name, image, own);
    if let Some(second) = second_network {
        service["networks"]["second"] = json!({"aliases": [second.alias]});
    }
    if let Some(source) = root {
        service["labels"][owner::ROOT] = json!(source);
    }
    (name, service)
}

/// A file with these processes, their network and their volume.
fn file(layout: &Layout, processes: Vec<Container>, root: Option<&'static str>) -> Value {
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
    let services = Map::from_iter(processes.into_iter().map(|container| process(&container.with_root(root), layout)));
    let mut file = json!({"networks": {"cluster": network}, "services": services});
    if let Some(stand_in) = &layout.stand_in {
        file["networks"]["second"] = json!({"name": stand_in.network, "external": true});
    }
    if layout.in_volume {
        file["volumes"] = json!({VOLUME: {"name": layout.volume(), "labels": labels}});
    }
    file
}

/// Replaces a text in all strings.
fn replace(value: &mut Value, old: &str, new: &str) {
    match value {
        Value::String(text) => *text = text.replace(old, new),
        Value::Array(items) => items.iter_mut().for_each(|item| replace(item, old, new)),
        Value::Object(fields) => fields.values_mut().for_each(|field| replace(field, old, new)),
        _ => {}
    }
}

fn to_text(mut file: Value) -> Result<String> {
    replace(&mut file, STATE, &format!("${{BALSA_STATE:-{VOLUME}}}"));
    let text = balsa_api::decode::to_yaml(&file).context("compose.yaml")?;
    Ok(format!("{}{HEAD}{text}", folder::COMPOSE_HEAD))
}

/// The file of a cluster that exists.
fn of_cluster(layout: &Layout, mounts_root: bool) -> Result<String> {
    let processes = containers(layout, &Stores::Existing((1..=layout.stores).collect()), &own_tag());
    to_text(file(layout, processes, mounts_root.then_some("/")))
}

/// The file of a clone, which needs nothing that `up` makes.
fn of_clone() -> Value {
    let layout = &default_layout();
    let mut file = file(layout, containers(layout, &Stores::Bootstrap, SHARED_TAG), Some(HOST_ROOT));
    if let Some(services) = file["services"].as_object_mut() {
        services.extend(helpers(layout));
        complete(layout, services);
    }
    // The door and the page listen on the ports that they publish, so these move wherever they appear.
    for (service, port) in [("http", HTTP_PORT), ("https", HTTPS_PORT), ("page", PAGE_PORT)] {
        replace(&mut file, &port.to_string(), &port_variable(service, port));
    }
    replace(&mut file, &BALANCER_PORT.to_string(), &port_variable("api_balancer", BALANCER_PORT));
    let first = [("apiserver1".to_owned(), layout.api_port), ("store1".to_owned(), layout.store_port)];
    for (service, port) in first.into_iter().chain(layout.derived_ports()) {
        replace(&mut file, &format!("127.0.0.1:{port}:"), &format!("127.0.0.1:{}:", port_variable(&service, port)));
    }
    // The record and the page's server name each service by its published port.
    for (flag, service, port) in [("--api-port", "apiserver1", layout.api_port), ("--store-port", "store1", layout.store_port)] {
        replace(&mut file, &format!("{flag}={port}"), &format!("{flag}={}", port_variable(service, port)));
    }
    let others = layout.derived_ports().into_iter().map(|(service, port)| format!("{service}={}", port_variable(&service, port)));
    let others = Vec::from_iter(others).join(",");
    for service in [CERTIFICATES, "page"] {
        file["services"][service]["environment"] = json!({published::VARIABLE: others});
    }
    replace(&mut file, NODE_CIDR, &format!("${{BALSA_NODE_CIDR:-{NODE_CIDR}}}"));
    file
}

/// Adds what needs Compose 2.20.
fn add_recent_settings(services: &mut Map<String, Value>) {
    for (_, service) in services.iter_mut().filter(|(name, _)| !ATTACHED.contains(&name.as_str())) {
        service["attach"] = false.into();
    }
    // Without this, `restart` takes all services at once: the agents would seem stopped, and a network would be gone.
    let agents = default_layout().node_names().into_iter().map(|node| (node, POD_STOPPER));
    for (name, earlier) in agents.chain([(READY.to_owned(), "apiserver1")]) {
        services[&name]["depends_on"][earlier] = json!({"condition": "service_started", "restart": true});
    }
}

/// The file of a release, with its images in `repository`. It builds nothing, and its folder takes the place of the clone.
pub fn of_release(repository: &str) -> Result<String> {
    let fits = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || "./:_-".contains(c);
    ensure!(
        repository.chars().all(fits) && repository.split('/').all(|part| part.starts_with(|c: char| c.is_ascii_alphanumeric())),
        "{repository:?} is not a repository such as ghcr.io/owner/balsa, in lower case"
    );
    let mut file = of_clone();
    file["name"] = DEFAULT_NAME.into();
    replace(&mut file, &format!("..:{CLONE}"), &format!(".:{CLONE}"));
    // A release publishes the images that `up` makes, and none with kubectl and Python.
    replace(&mut file, "balsa/cli:", "balsa/toolbox:");
    file["services"][CERTIFICATES]["environment"]["BALSA_IMAGES"] = repository.into();
    let services = file["services"].as_object_mut().context("the file has no services")?;
    add_recent_settings(services);
    for service in services.values_mut().filter_map(Value::as_object_mut) {
        let name = image_name(&service["image"]).context("a service has no image")?;
        service["image"] = images::released(repository, &name).into();
        service.retain(|key, _| !["build", "pull_policy"].contains(&key.as_str()));
    }
    to_text(file)
}

/// The `.env` that leads Compose to this cluster.
pub fn environment(layout: &Layout) -> String {
    let state = if layout.in_volume { VOLUME.to_owned() } else { layout.state.display().to_string() };
    let is_plain = crate::support::shell::shell_word(&state) == state;
    let state = if is_plain { state } else { format!("'{}'", state.replace('\'', "\\'")) };
    format!("BALSA_STATE={state}\nCOMPOSE_PROJECT_NAME={}\n", layout.cluster)
}

/// A file of the user's with this name stays.
pub fn write_generated(path: &Path, text: &str) -> Result<()> {
    if path.exists() && !is_generated(path) { Ok(()) } else { folder::write(path, text) }
}

/// Writes the cluster's compose file and its `.env` into its folder.
pub fn place(layout: &Layout, mounts_root: bool) -> Result<()> {
    write_generated(&layout.state.join("compose.yaml"), &of_cluster(layout, mounts_root)?)?;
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

/// Undoes [`select()`].
pub fn forget(layout: &Layout) {
    let is_of_this = |path: &PathBuf| fs::read_to_string(path).is_ok_and(|text| text == environment(layout));
    checkouts_environment(layout).filter(is_of_this).inspect(|path| drop(fs::remove_file(path)));
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::definition::layout::testing::layout;

    fn check_committed(path: &str, rendered: &str) {
        if std::env::var_os("UPDATE_GOLDENFILES").is_some() {
            fs::write(path, rendered).expect("written");
        }
        let committed = fs::read_to_string(path).expect("the committed file");
        assert!(committed == rendered, "{path}: run again with UPDATE_GOLDENFILES=1 and read the diff");
    }

    /// What the clone's file adds for Compose 2.20 and later.
    fn additions(file: &Value) -> String {
        let names = file["services"].as_object().expect("services").keys();
        let mut services = Map::from_iter(names.map(|name| (name.clone(), json!({}))));
        add_recent_settings(&mut services);
        services.retain(|_, service| *service != json!({}));
        // `up --build` leaves out the toolbox, which is in a profile, so a service without containers builds its image too. That service
        // names an image that `balsa up` also makes: else Compose would compile for a cluster that it takes over.
        let mut build = file["services"][TOOLBOX]["build"].clone();
        build["tags"] = json!([file["services"][TOOLBOX]["image"]]);
        let builder = json!({
            "image": format!("balsa/toolbox:{SHARED_TAG}"), "pull_policy": "never", "build": build, "network_mode": "none",
            "deploy": {"replicas": 0},
        });
        services.insert("toolbox".to_owned(), builder);
        let head = "# Generated additions to compose.yaml that need Compose 2.20: an attached `up` leaves out the processes' logs,\n\
                    # `restart` keeps an order, and `up --build` also builds the image of `docker compose run balsa`.";
        format!("{head}\n{}", balsa_api::decode::to_yaml(&json!({"services": services})).expect("YAML"))
    }

    #[test]
    fn the_committed_files_are_what_the_defaults_give() {
        check_committed("../deploy/compose.additions.yaml", &additions(&of_clone()));
        check_committed("../deploy/compose.yaml", &to_text(of_clone()).expect("rendered"));
    }

    #[test]
    fn each_published_port_has_its_own_variable_which_the_record_gets_too() {
        let file = of_clone();
        let ports = file["services"].as_object().expect("services").values().filter_map(|service| service["ports"].as_array());
        let variable = |port: &Value| Some(port.as_str()?.strip_prefix("127.0.0.1:${")?.split(':').next()?.to_owned());
        let variables =
            BTreeSet::from_iter(ports.flatten().map(|port| variable(port).unwrap_or_else(|| panic!("{port} is fixed"))));
        assert_eq!(variables.len(), default_layout().ports().len());
        let certificates = file["services"][CERTIFICATES].to_string();
        let manual = fs::read_to_string("../docs/guides/COMPOSE.md").expect("the page");
        for variable in variables {
            assert!(certificates.contains(&format!("{variable}:-")) && manual.contains(&format!("`{variable}`")), "{variable}");
        }
    }

    #[test]
    fn a_releases_file_builds_nothing_and_names_only_published_images() {
        let file: Value = serde_yaml_ng::from_str(&of_release("example.org:8443/me/balsa").expect("rendered")).expect("YAML");
        let published = images::SERVICES.iter().chain(&["pause", "busybox", "toolbox"]);
        let published = BTreeSet::from_iter(published.map(|name| images::released("example.org:8443/me/balsa", name)));
        let services = file["services"].as_object().expect("services");
        assert_eq!(
            BTreeSet::from_iter(services.values().filter_map(|service| service["image"].as_str().map(str::to_owned))),
            published
        );
        assert!(services.values().all(|service| service["build"].is_null() && service["pull_policy"].is_null()));
        for bad in ["", "Me/Balsa", "me/", "me/$x", "me//balsa"] {
            assert!(of_release(bad).is_err(), "{bad}");
        }
    }

    #[test]
    fn each_image_is_built_once_and_each_exit_is_awaited() {
        let file = of_clone();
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
        let text = of_cluster(&layout(&["--node-memory", "node2=512Mi"]), false).expect("rendered");
        assert_eq!(text.matches("- --memory=512Mi\n").count(), 1);
        let after = text.split("--node-name=node2").nth(1).expect("a second node");
        assert!(after.contains("--memory=512Mi"), "{after}");
    }

    #[test]
    fn a_real_etcd_takes_the_place_of_every_store() {
        let text = of_cluster(&layout(&["--etcd", "/usr/bin/etcd"]), false).expect("rendered");
        assert_eq!(text.matches("image: balsa/etcd:").count(), 3);
        assert!(!text.contains("balsa/store"), "{text}");
    }

    #[test]
    fn names_stay_text_and_no_image_is_pulled() {
        let text = of_cluster(&layout(&["--cluster", "2026", "--otlp-endpoint", "http://$h:1"]), false).expect("rendered");
        let file = balsa_api::decode::yaml(text.as_bytes()).expect("YAML").value;
        let mut services = file["services"].as_object().expect("services").values();
        assert!(services.all(|service| service["pull_policy"] == "never" && service["labels"][owner::CLUSTER] == "2026"));
        assert!(text.contains("--otlp-endpoint=http://$$h:1"), "{text}");
    }

    #[test]
    fn a_users_compose_file_stays() {
        let folder = tempfile::tempdir().expect("temp dir");
        fs::write(folder.path().join("compose.yaml"), "mine").expect("written");
        place(&layout(&["--state", folder.path().to_str().expect("text")]), false).expect("placed");
        assert_eq!(fs::read_to_string(folder.path().join("compose.yaml")).expect("read"), "mine");
        assert!(is_generated(&folder.path().join(".env")));
    }
}
