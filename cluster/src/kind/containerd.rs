//! `containerdConfigPatches`, and `hosts.toml` files in mounted folders, as the nodes' registry mirrors.

use std::path::Path;

use anyhow::Result;

use super::nodes::Node;
use super::patches::apply_json;
use super::tree::{Content, Item, Source};
use super::{ReadFiles, Translation};
use crate::definition::components::{NODEAGENT, REGISTRY_MIRRORS, translate};

/// The plug-in that pulls images, in versions 1 to 3 of containerd's file.
const PLUG_INS: [&str; 3] = ["cri", "io.containerd.grpc.v1.cri", "io.containerd.cri.v1.images"];
/// kind's default for `config_path`.
const HOSTS_FOLDER: &str = "/etc/containerd/certs.d";
const OF_ENGINE: &str = "ignored: the Docker Engine pulls images and runs containers, with its own settings";

impl Translation {
    pub(super) fn containerd(&mut self, source: &Source<'_>, cluster: &mut Item, nodes: &[Node], read: ReadFiles) -> Result<()> {
        let patches = cluster.take("containerdConfigPatches");
        let mut config = patches.beside("containerd", Content::map([]));
        for patch in patches.list()? {
            config.merge(source.toml_in(&patch)?, &|_| false);
        }
        for patch in cluster.take("containerdConfigPatchesJSON6902").list()? {
            apply_json(source, &patch, "", &mut config)?;
        }
        config.take("version");
        let mut registry = patches.beside("registry", Content::map([]));
        let tables = PLUG_INS.map(|plug_in| config.take(&format!("plugins/{plug_in}/registry")));
        tables.into_iter().filter(Item::is_set).for_each(|table| registry.merge(table, &|_| false));
        self.warn_of_rest(config, OF_ENGINE);

        let mut mirrors = Vec::new();
        for mut mirror in registry.take("mirrors").entries()? {
            let endpoints = mirror.take("endpoint");
            for endpoint in endpoints.texts()? {
                self.mirror(&mut mirrors, NODEAGENT, format!("{}={endpoint}", mirror.name), &endpoints);
            }
            self.warn_of_rest(mirror, OF_ENGINE);
        }
        for mut host in registry.take("configs").entries()? {
            self.warn_of_rest(host.take("auth"), "ignored: give the nodes a login as docs/reference/NODE.md describes");
            if mirrors.iter().any(|mirror| mirror.contains(&format!("http://{}", host.name))) {
                // Plain HTTP has no certificate to verify.
                host.take("tls/insecure_skip_verify");
            }
            self.warn_of_rest(host, OF_ENGINE);
        }
        let path = registry.take("config_path");
        let folders = if path.is_set() { path.text()? } else { HOSTS_FOLDER };
        let mut is_mounted = false;
        for node in nodes {
            let mut own = mirrors.clone();
            for file in self.hosts_files(node, folders, read)? {
                is_mounted = true;
                self.hosts_file(&mut own, &node.name, &file)?;
            }
        }
        if path.is_set() && !is_mounted {
            self.note(&path, "only hosts.toml files from extraMounts are read; a registry on localhost needs none");
        }
        self.warn_of_rest(registry, OF_ENGINE);
        Ok(())
    }

    /// Adds `REGISTRY=URL` to a component's mirrors, unless the node agent refuses it.
    fn mirror(&mut self, mirrors: &mut Vec<String>, component: &str, mirror: String, cause: &Item) {
        if translate::flag(component, REGISTRY_MIRRORS, &mirror).setting.is_none() {
            return self.flag(component, REGISTRY_MIRRORS, &mirror, cause);
        }
        // A host without a dot is localhost or a container, which the engine reaches on loopback.
        if let Some((_, url)) = mirror.split_once("=http://")
            && url.split([':', '/']).next().is_some_and(|host| host.contains('.') && !host.starts_with("127."))
        {
            let setting = cause.beside(&format!("{}: http://{url}", cause.name), Content::Null);
            self.warn(&setting, "unless such a host is a container, the Docker Engine has to list it in insecure-registries");
        }
        mirrors.push(mirror);
        self.flag(component, REGISTRY_MIRRORS, &mirrors.join(","), cause);
    }

    fn hosts_file(&mut self, mirrors: &mut Vec<String>, node: &str, file: &Item) -> Result<()> {
        let registry = if file.name == "_default" { "*" } else { &file.name };
        let cause = file.beside(&format!("{}/hosts.toml", file.name), Content::Null);
        let mut hosts = Source::new(file.text()?).toml_in(file).map_err(|error| cause.error(error))?;
        let mut rest = Vec::new();
        for mut host in hosts.take("host").entries()? {
            self.mirror(mirrors, node, format!("{registry}={}", host.name), &cause);
            host.take("capabilities");
            if host.name.starts_with("http://") {
                host.take("skip_verify");
            }
            rest.extend(host.leaves());
        }
        // The last host that is tried. Mostly it is the registry itself.
        let server = hosts.take("server");
        if server.is_set() && !server.text()?.trim_end_matches('/').ends_with(registry) {
            self.mirror(mirrors, node, format!("{registry}={}", server.text()?), &cause);
        }
        for leaf in rest.into_iter().chain(hosts.leaves()) {
            self.warn(&cause.beside(&format!("{}: {}", cause.name, leaf.name), Content::Null), OF_ENGINE);
        }
        Ok(())
    }

    /// The texts of a node's `hosts.toml` files, each with the name of its registry and the line of its mount.
    fn hosts_files(&mut self, node: &Node, folders: &str, read: ReadFiles) -> Result<Vec<Item>> {
        let mut files = Vec::new();
        for folder in folders.split_terminator(':').map(Path::new) {
            for (mount, line) in node.shape.mounts.iter().zip(&node.mount_lines) {
                // The mount may be the folder, a parent of it, a registry's folder or one file.
                let top = if mount.node_path.starts_with(folder) { &mount.node_path } else { folder };
                let Some(on_host) = super::nodes::through([(&mount.node_path, &mount.host_path)], top) else { continue };
                let cause = Item { name: "extraMounts".to_owned(), line: *line, content: Content::Null };
                let before = files.len();
                for (below, text) in read(&on_host).map_err(|error| cause.error(error))? {
                    let path = top.join(below);
                    let parts = Vec::from_iter(path.strip_prefix(folder)?.iter().filter_map(|part| part.to_str()));
                    if let [registry, "hosts.toml"] = parts[..] {
                        files.push(cause.beside(registry, Content::text(&text)));
                    }
                }
                if files.len() == before && mount.node_path.starts_with(folder) {
                    let setting = cause.beside(&format!("extraMounts: {on_host:?}"), Content::Null);
                    self.warn(&setting, "no hosts.toml is there; certificates of registries belong to the Docker Engine");
                }
            }
        }
        Ok(files)
    }
}
