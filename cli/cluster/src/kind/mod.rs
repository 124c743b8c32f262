//! kind's config file, translated into [`Settings`]. Pure.
//!
//! Each value is translated, remarked on or refused, with its line. `docs/guides/FROM-KIND.md` has the rules.

mod containerd;
mod kubeadm;
mod networking;
mod nodes;
mod patches;
#[cfg(test)]
mod tests;
mod tree;

use std::collections::BTreeSet;
use std::fmt::{self, Display};
use std::path::Path;

use anyhow::{Context as _, Result, ensure};

use crate::definition::components::{self, APISERVER, Setting};
use crate::definition::layout::check_name;
use crate::definition::settings::Settings;
use tree::{Item, Source};

/// The second is the former one, which has a subset of the fields.
const VERSIONS: [&str; 2] = ["kind.x-k8s.io/v1alpha4", "kind.sigs.k8s.io/v1alpha3"];

/// Reads the file at a path, or each `hosts.toml` up to two levels below it. Returns their relative paths and their texts.
pub type ReadHosts = fn(&Path) -> Result<Vec<(String, String)>>;

/// What a translation depends on besides the file.
pub struct Context<'a> {
    /// The command line, which overrides the file.
    pub flags: &'a Settings,
    /// The current folder. kind takes relative paths from it, and not from the file's.
    pub folder: &'a Path,
    pub read_hosts: ReadHosts,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Level {
    /// The setting is not in effect.
    Warning,
    /// Balsa meets it in another way, or kind ignores it too.
    Note,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Remark {
    pub line: usize,
    pub level: Level,
    pub text: String,
}

impl Display for Remark {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let level = if self.level == Level::Warning { "warning" } else { "note" };
        write!(f, "{level}: --config: line {}: {}", self.line, self.text)
    }
}

#[derive(Debug, Default, PartialEq, Eq)]
pub struct Translation {
    pub settings: Settings,
    pub remarks: BTreeSet<Remark>,
}

impl Translation {
    fn remark(&mut self, level: Level, item: &Item, text: impl Display) {
        let text = format!("{}: {text}", item.name).replace(char::is_control, " ");
        self.remarks.insert(Remark { line: item.line, level, text });
    }

    fn warn(&mut self, item: &Item, text: impl Display) {
        self.remark(Level::Warning, item, text);
    }

    fn note(&mut self, item: &Item, text: impl Display) {
        self.remark(Level::Note, item, text);
    }

    /// Warns of each value that was not taken out of `rest`.
    fn warn_of_rest(&mut self, rest: Item, text: &str) {
        rest.leaves().iter().for_each(|leaf| self.warn(leaf, text));
    }

    fn set(&mut self, setting: Setting) {
        self.settings.set.get_or_insert_default().push(setting);
    }

    fn name(&mut self, name: &Item) -> Result<()> {
        let Some(given) = name.parse::<String>("a name")? else { return Ok(()) };
        let own = given.replace('.', "-");
        check_name(&own).map_err(|error| name.error(error))?;
        if own != given {
            self.warn(name, format!("a cluster's name has no dots in Balsa, so it is {own}"));
        }
        self.settings.cluster = Some(own);
        Ok(())
    }
}

/// Whether a file is meant for kind or a similar tool, even if it is malformed. Balsa's own have no `kind` at their top.
pub fn is_config(text: &str) -> bool {
    match Source::new(text).documents() {
        Ok(documents) => documents.into_iter().any(|mut top| top.take("kind").is_set() || top.take("apiVersion").is_set()),
        Err(_) => VERSIONS.iter().any(|version| text.contains(version)),
    }
}

/// The settings include kind's defaults, so that a line that is deleted from the file is also taken back in the cluster.
pub fn translate(text: &str, context: &Context<'_>) -> Result<Translation> {
    let source = Source::new(text);
    let mut documents = source.documents()?.into_iter();
    let mut cluster = documents.next().context("the file is empty")?;
    let version = cluster.take("apiVersion");
    ensure!(
        VERSIONS.contains(&version.text()?),
        "{}: of other tools' files only kind's is read (docs/guides/FROM-KIND.md)",
        version.invalid(VERSIONS[0])
    );
    let kind = cluster.take("kind");
    ensure!(kind.text()? == "Cluster", kind.invalid("Cluster"));

    let mut found = Translation::default();
    for later in documents {
        found.note(&Item { name: "---".to_owned(), ..later }, "only the first document is read, as in kind");
    }
    found.settings.private_files = Some(true);
    found.settings.replaces_set = true;
    let name = cluster.take("name");
    if context.flags.cluster.is_none() {
        found.name(&name)?;
    }
    found.switches(APISERVER, "feature-gates", &cluster.take("featureGates"))?;
    found.switches(APISERVER, "runtime-config", &cluster.take("runtimeConfig"))?;
    let mut nodes = found.nodes(&source, &mut cluster, context)?;
    let mut networking = cluster.take("networking");
    networking.entries()?;
    found.kubeadm(&mut nodes, &mut networking)?;
    found.networking(networking, context.flags)?;
    found.containerd(&source, &mut cluster, &nodes, context.read_hosts)?;
    cluster.finish()?;
    found.settings.node_shapes = Some(nodes.into_iter().map(|node| (node.name, node.shape)).collect());
    found.settings.set = components::merge(found.settings.set, None);
    Ok(found)
}
