//! kind's config file, translated into [`Settings`]. Pure.
//!
//! Each value is translated, remarked on or refused, with its line. `docs/guides/FROM-KIND.md` has the rules.

mod admission;
mod containerd;
mod kubeadm;
mod networking;
mod nodes;
mod patches;
mod remarks;
#[cfg(test)]
mod tests;
mod tree;

use std::fmt::Display;
use std::path::Path;

use anyhow::{Context as _, Result, ensure};

use crate::definition::components::{self, Setting};
use crate::definition::name::{MAX_NAME_LENGTH, is_name};
use crate::definition::settings::Settings;
use crate::definition::stand_in::{self, StandIn};
pub use nodes::version_problem;
use remarks::{Level, Remark, Remarks, Topic};
use tree::{Item, Source};

/// The second is the former one, which has a subset of the fields.
const VERSIONS: [&str; 2] = ["kind.x-k8s.io/v1alpha4", "kind.sigs.k8s.io/v1alpha3"];
/// What kind does without a file.
pub const DEFAULT_FILE: &str = "kind: Cluster\napiVersion: kind.x-k8s.io/v1alpha4\n";

/// Flags of `up` that messages name, with the fields that set them in kind's file.
const SPELLINGS: [(&str, &str); 7] = [
    ("--api-address", "apiServerAddress"),
    ("--api-balancer-port", "apiServerPort"),
    ("--api-port", "apiServerPort"),
    ("--dual-stack", "ipFamily: dual"),
    ("--pod-cidr", "podSubnet"),
    ("--service-cidr", "serviceSubnet"),
    ("--set", "--config"),
];

/// Reads the file at a path, or each `hosts.toml` up to two levels below it. Returns their relative paths and their texts.
pub type ReadFiles = fn(&Path) -> Result<Vec<(String, String)>>;

/// What a translation depends on besides the file.
pub struct Context<'a> {
    /// The command line, which overrides the file.
    pub flags: &'a Settings,
    /// The current folder. kind takes relative paths from it, and not from the file's.
    pub folder: &'a Path,
    pub read_files: ReadFiles,
    /// Set for `kind create cluster`, which gives kind's names.
    pub stand_in: Option<CreateFlags<'a>>,
}

#[derive(Clone, Copy)]
pub struct CreateFlags<'a> {
    /// It overrides the file's.
    pub name: Option<&'a str>,
    pub network: &'a str,
    /// Whether `--image` replaces the images of the file's nodes.
    pub has_image: bool,
}

#[derive(Debug, Default, PartialEq, Eq)]
pub struct Translation {
    pub settings: Settings,
    pub remarks: Remarks,
}

impl Translation {
    fn remark(&mut self, level: Level, item: &Item, cause: impl Display) {
        let topic = Topic::of(&item.name);
        self.remarks.0.insert(Remark { level, topic, line: item.line, setting: item.name.clone(), cause: cause.to_string() });
    }

    fn warn(&mut self, item: &Item, cause: impl Display) {
        self.remark(Level::Warning, item, cause);
    }

    fn note(&mut self, item: &Item, cause: impl Display) {
        self.remark(Level::Note, item, cause);
    }

    /// Warns of each value that was not taken out of `rest`.
    fn warn_of_rest(&mut self, rest: Item, cause: &str) {
        rest.leaves().iter().for_each(|leaf| self.warn(leaf, cause));
    }

    /// Tells `up` how to call a flag in its messages.
    fn spell(&mut self, flag: &str, spelling: impl Display) {
        self.settings.kind_file.get_or_insert_default().spellings.insert(flag.to_owned(), spelling.to_string());
    }

    fn set(&mut self, setting: Setting, cause: &Item) {
        self.spell(&setting.as_flag(), format!("--config: line {}: {}", cause.line, cause.name.escape_debug()));
        self.settings.set.get_or_insert_default().push(setting);
    }

    fn begin(flags: &Settings) -> Self {
        let mut found = Self::default();
        let given = flags.fields();
        for (flag, field) in SPELLINGS {
            if given.get(flag.trim_start_matches('-')).is_none_or(serde_json::Value::is_null) {
                found.spell(flag, field);
            }
        }
        found.spell("host-port", "hostPort");
        found.settings.private_files = Some(true);
        found
    }

    fn name(&mut self, name: &Item, context: &Context<'_>) -> Result<()> {
        let given = name.parse::<String>("a name")?;
        if let Some(flags) = context.stand_in {
            let name = flags.name.or(given.as_deref()).unwrap_or(stand_in::DEFAULT);
            stand_in::check_name(name)?;
            self.settings.cluster = Some(stand_in::cluster(name));
            // Few short-lived clusters are ever looked at. `open` starts the page.
            self.settings.no_page = Some(true);
            // Scripts install their own controller, which would not get the Ingresses without a class.
            self.settings.no_ingress = Some(true);
            self.settings.stand_in = Some(StandIn { name: name.to_owned(), network: flags.network.to_owned() });
            return Ok(());
        }
        if context.flags.cluster.is_some() {
            return Ok(());
        }
        let Some(given) = given else {
            self.settings.kind_file.get_or_insert_default().lacks_name = context.flags.state.is_none();
            return Ok(());
        };
        let own = given.replace('.', "-");
        ensure!(is_name(&own), name.invalid(&format!("up to {MAX_NAME_LENGTH} of a-z, 0-9, dots and -, starting with neither")));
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

    let mut found = Translation::begin(context.flags);
    for later in documents {
        found.note(&Item { name: "---".to_owned(), ..later }, "only the first document is read, as in kind");
    }
    found.name(&cluster.take("name"), context)?;
    found.switches("feature-gates", &cluster.take("featureGates"))?;
    found.switches("runtime-config", &cluster.take("runtimeConfig"))?;
    let mut nodes = found.nodes(&source, &mut cluster, context)?;
    let mut networking = cluster.take("networking");
    networking.entries()?;
    found.kubeadm(&mut nodes, &mut networking, context.read_files)?;
    found.networking(networking, context.flags)?;
    let others = std::mem::take(&mut found.remarks.0);
    found.containerd(&source, &mut cluster, &nodes, context.read_files)?;
    let of_images = found.remarks.0.into_iter().map(Remark::of_containerd);
    found.remarks.0 = of_images.chain(others).collect();
    cluster.finish()?;
    found.settings.node_shapes = Some(nodes.into_iter().map(|node| (node.name, node.shape)).collect());
    found.settings.set = components::merge(found.settings.set, None);
    for overridden in context.flags.set.iter().flatten() {
        found.spell(&overridden.as_flag(), overridden.as_flag());
    }
    Ok(found)
}
