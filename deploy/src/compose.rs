//! `deploy/compose.yaml`: the default cluster as an ordinary compose file, which brings itself up in a clean clone.
//!
//! A test keeps it what [`render`] gives for the defaults; clusters of other sizes get a file in their state folder.

use std::fmt::Write as _;
use std::fs;
use std::path::PathBuf;

use anyhow::{Context as _, Result};

use crate::cluster::body::LOG_LIMITS;
use crate::cluster::dual_stack;
use crate::cluster::spec::{Container, Network, STATE, containers};
use crate::layout::{self, Layout};

const HEAD: &str = "\
# A Balsa cluster on one machine: `docker compose up` in a clone builds the images where there are none, makes certificates,
# starts the cluster and writes a kubeconfig to .balsa/kubeconfig. Written by `cargo balsa up`. Works with compose v2 and with
# docker-compose 1.29.
#
# BALSA_STATE is the folder of certificates and data; after `cargo balsa up` deploy/.env names that cluster's. A node's folder has
# the same path in its container as outside, because the engine, which mounts volumes into pods, sees the outside one.
# BALSA_RUST and BALSA_DEBIAN are the images that the build starts from.
";

/// The folder where nothing names another.
const DEFAULT_STATE: &str = "/var/lib/balsa";

/// Makes certificates and the kubeconfig before anything else starts.
const CERTIFICATES: &str = "certificates";

/// How the images are built in a clone: one program, a stage of the Dockerfile for each image.
fn write_build(image: &str, out: &mut String) -> std::fmt::Result {
    let stage = image.trim_start_matches("balsa/").trim_end_matches(":1");
    writeln!(out, "    build:\n      context: ..\n      dockerfile: deploy/Dockerfile\n      target: {stage}")?;
    writeln!(out, "      args: [\"RUST=${{BALSA_RUST:-rust:1-trixie}}\", \"DEBIAN=${{BALSA_DEBIAN:-debian:trixie-slim}}\"]")
}

fn quoted<T: std::fmt::Display>(list: impl IntoIterator<Item = T>) -> String {
    list.into_iter().map(|item| format!("\"{item}\"")).collect::<Vec<_>>().join(", ")
}

fn write_certificates(layout: &Layout, out: &mut String) -> std::fmt::Result {
    writeln!(out, "\n  {CERTIFICATES}:\n    image: balsa/apiserver:1")?;
    write_build("balsa/apiserver:1", out)?;
    writeln!(out, "    container_name: {}\n    network_mode: none", layout.container(CERTIFICATES))?;
    writeln!(
        out,
        "    entrypoint: [/balsa, certificates]\n    command: [--state, \"{STATE}\", --kubeconfig, /clone/.balsa/kubeconfig]"
    )?;
    writeln!(out, "    security_opt: [\"label=disable\"]\n    volumes: [\"{STATE}:{STATE}\", \"..:/clone\"]")?;
    // Images of pods alone: what people try first, and the proxy for Ingresses.
    for (name, command) in [("busybox", "true"), ("ingress", "--help")] {
        writeln!(out, "\n  {name}:\n    image: balsa/{name}:1")?;
        write_build(&format!("balsa/{name}:1"), out)?;
        // Builders before BuildKit would compile everything for it at the same time.
        writeln!(out, "    depends_on: [{CERTIFICATES}]")?;
        writeln!(out, "    container_name: {}\n    network_mode: none\n    command: [\"{command}\"]", layout.container(name))?;
    }
    Ok(())
}

fn write_container(container: &Container, layout: &Layout, builds: bool, out: &mut String) -> std::fmt::Result {
    let Container { service, image, hostname, command, network, port, volumes, capabilities, sysctls, host_processes, security } =
        container;
    writeln!(out, "\n  {service}:\n    image: {image}")?;
    if builds {
        write_build(image, out)?;
        writeln!(out, "    depends_on: {{{CERTIFICATES}: {{condition: service_completed_successfully}}}}")?;
    }
    writeln!(out, "    container_name: {}\n    hostname: {hostname}\n    restart: always", layout.container(service))?;
    match network {
        Network::Cluster(aliases) if aliases.is_empty() => writeln!(out, "    networks: [cluster]")?,
        Network::Cluster(aliases) => writeln!(out, "    networks: {{cluster: {{aliases: [{}]}}}}", aliases.join(", "))?,
        Network::None => writeln!(out, "    network_mode: none")?,
    }
    if *host_processes {
        writeln!(out, "    pid: host")?;
    }
    if !capabilities.is_empty() {
        writeln!(out, "    cap_add: [{}]", capabilities.join(", "))?;
    }
    writeln!(out, "    security_opt: [{}]", quoted(security))?;
    if !sysctls.is_empty() {
        let list: Vec<String> = sysctls.iter().map(|(name, value)| format!("{name}: \"{value}\"")).collect();
        writeln!(out, "    sysctls: {{{}}}", list.join(", "))?;
    }
    let limits: Vec<String> = LOG_LIMITS.iter().map(|(name, value)| format!("{name}: \"{value}\"")).collect();
    writeln!(out, "    logging: {{driver: json-file, options: {{{}}}}}", limits.join(", "))?;
    if !command.is_empty() {
        writeln!(out, "    command:")?;
        command.iter().try_for_each(|argument| writeln!(out, "      - {argument}"))?;
    }
    if let Some((outside, inside)) = port {
        writeln!(out, "    ports: [\"127.0.0.1:{outside}:{inside}\"]")?;
    }
    if volumes.is_empty() { Ok(()) } else { writeln!(out, "    volumes: [{}]", quoted(volumes)) }
}

/// The compose file of a cluster; one that `builds` lies in a clone and needs nothing that `up` makes.
fn render(layout: &Layout, builds: bool) -> String {
    let ipv6 = dual_stack::subnet(layout).map(|subnet| format!("enable_ipv6: true, ipam: {{config: [{{subnet: \"{subnet}\"}}]}}"));
    let mut out = format!("{HEAD}networks:\n  cluster: {{{}}}\n\nservices:", ipv6.unwrap_or_default());
    let write = |out: &mut String| -> std::fmt::Result {
        if builds {
            write_certificates(layout, out)?;
        }
        containers(layout).iter().try_for_each(|container| write_container(container, layout, builds, out))
    };
    // Writing to a String cannot fail.
    write(&mut out).ok();
    out.replace(STATE, &format!("${{BALSA_STATE:-{DEFAULT_STATE}}}"))
}

/// Puts the compose file and its `.env` where they belong and returns the file's path. The default cluster uses
/// `deploy/compose.yaml` itself.
pub fn place(layout: &Layout) -> Result<PathBuf> {
    let state = layout.state_dir()?;
    let committed = layout::repository().ok().map(|root| root.join("deploy"));
    let is_of_this =
        |folder: &PathBuf| fs::read_to_string(folder.join("compose.yaml")).is_ok_and(|own| own == render(layout, true));
    let (folder, text) = match committed.filter(is_of_this) {
        Some(folder) => (folder, render(layout, true)),
        None => (state.clone(), render(layout, false)),
    };
    fs::create_dir_all(&folder).with_context(|| format!("{}", folder.display()))?;
    let path = folder.join("compose.yaml");
    let environment = format!("BALSA_STATE={}\nCOMPOSE_PROJECT_NAME={}\n", state.display(), layout.cluster);
    for (path, text) in [(&path, text), (&folder.join(".env"), environment)] {
        if fs::read_to_string(path).unwrap_or_default() != text {
            fs::write(path, text).with_context(|| format!("{}", path.display()))?;
        }
    }
    Ok(path)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::layout::tests::layout;

    #[test]
    fn the_committed_file_is_what_the_defaults_give() {
        let path = std::path::Path::new("compose.yaml");
        let rendered = render(&layout(&[]), true);
        if std::env::var_os("UPDATE_GOLDENFILES").is_some() {
            fs::write(path, &rendered).expect("written");
        }
        let committed = fs::read_to_string(path).expect("the committed file");
        assert!(committed == rendered, "run again with UPDATE_GOLDENFILES=1 and read the diff");
    }

    #[test]
    fn it_is_yaml_with_a_service_per_process() {
        let file: serde_yaml_ng::Value =
            serde_yaml_ng::from_str(&render(&layout(&["--nodes", "2", "--stores", "5"]), true)).expect("YAML");
        let services = file["services"].as_mapping().expect("services");
        // Certificates and two images for pods; stores; apiservers, schedulers, controllers; the observer; nodes with their networks.
        assert_eq!(services.len(), 3 + 5 + 2 + 2 + 2 + 1 + 2 * 2);
    }

    #[test]
    fn a_node_may_have_less_memory_than_the_machine() {
        let text = render(&layout(&["--node-memory", "node2=512Mi"]), false);
        assert_eq!(text.matches("      - --memory=512Mi\n").count(), 1);
        let after = text.split("--node-name=node2").nth(1).expect("a second node");
        assert!(after.contains("--memory=512Mi"), "{after}");
    }

    #[test]
    fn a_real_etcd_takes_the_place_of_every_store() {
        let text = render(&layout(&["--etcd", "/usr/bin/etcd"]), false);
        assert_eq!(text.matches("image: balsa/etcd:1").count(), 3);
        assert!(!text.contains("balsa/store"), "{text}");
    }

    #[test]
    fn files_of_a_new_cluster_get_their_folder() {
        let folder = tempfile::tempdir().expect("temp dir");
        let state = folder.path().join("not/there");
        let layout = layout(&["--cluster", "zz", "--state", state.to_str().expect("text")]);
        assert_eq!(place(&layout).expect("placed"), state.join("compose.yaml"));
    }
}
