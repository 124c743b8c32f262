//! `story`: fetches an object's history and prints, saves or exports it.

use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context as _, Result, bail, ensure};
use balsa_chaos::menu;
use balsa_cluster::connect::access::Access;
use balsa_cluster::definition::layout::Layout;
use balsa_cluster::support::files;
use balsa_cluster::support::runtime;
use balsa_explain::facts::Facts;
use balsa_explain::lookup::{Found, Scope, is_recorded};
use balsa_explain::name::Named;
use balsa_explain::story::{Filter, Story};
use balsa_explain::timeline::Timeline;
use balsa_explain::words::listed;
use balsa_explain_gather::history::shown;
use balsa_explain_gather::{Objects, Sources};
use balsa_terminal::{Line, Style, Text, done, progress, say};
use clap::Args;

use crate::lookup;
use crate::output::{Output, report, show};
use crate::source::{Opened, Source};

/// How often `--follow` polls.
const FOLLOW: Duration = Duration::from_millis(500);

/// Flags of `story`.
#[derive(Args, Debug, Clone)]
pub struct Options {
    /// The pod, or any other object: NAME, NAMESPACE/NAME, KIND/NAME or KIND NAME, as kubectl takes them; deleted objects too.
    #[arg(required = true, num_args = 1..=2, value_name = "OBJECT")]
    object: Vec<String>,
    /// Namespace of the object [default: that of kubectl's context].
    #[arg(short, long)]
    namespace: Option<String>,
    /// Look for the object in all namespaces.
    #[arg(short = 'A', long, conflicts_with = "namespace")]
    all_namespaces: bool,
    /// Show every step, including repeats and store writes.
    #[arg(long)]
    all: bool,
    /// Follow new steps until Ctrl-C.
    #[arg(short, long, conflicts_with = "run")]
    follow: bool,
    /// The story as it was: `-10m`, `14:05`, `rev:2207`.
    #[arg(long, value_name = "WHEN", allow_hyphen_values = true)]
    at: Option<String>,
    /// Output format.
    #[arg(short, long, value_enum, default_value = "text")]
    output: Output,
    /// Write the story to this HTML file.
    #[arg(long, value_name = "FILE")]
    html: Option<PathBuf>,
    /// Send it as a trace to this OpenTelemetry collector, by OTLP over gRPC: http://HOST:4317.
    #[arg(long, value_name = "URL")]
    otlp: Option<String>,
    #[command(flatten)]
    source: Source,
}

/// An object in a cluster's history.
struct Subject<'a> {
    sources: Sources<'a>,
    named: Named,
}

impl<'a> Subject<'a> {
    async fn open(layout: &'a Layout, access: &'a Access, words: &[String], scope: &Scope, at: Option<&str>) -> Result<Self> {
        let sources = Sources::open(layout, access, at, Objects::Record, menu::list_active).await?;
        let mut facts = sources.facts(false).await?;
        let mut all = match lookup::find(&sources, &mut facts, words, scope, is_recorded).await? {
            Found::Objects(all) => all,
            Found::Kind(kind) => {
                let list = |facts: &Facts| {
                    Vec::from_iter(facts.list(&kind.id, scope.chosen()).iter().map(|one| format!("`{}`", one.arguments())))
                };
                let names = sources.run(&mut facts, list).await?;
                ensure!(!names.is_empty(), "a story is about one object: add the name of a {}", kind.singular);
                bail!("a story is about one object, such as {}", listed(names));
            }
        };
        let named = all.remove(0);
        if !all.is_empty() {
            say!("Other objects with this name: {}.\n", listed(all.iter().map(|other| format!("`{}`", other.arguments()))));
        }
        Ok(Self { sources, named })
    }

    async fn timeline(&self) -> Result<Timeline> {
        let (history, resource) = (self.sources.history().await?, &self.named.resource);
        let Some(timeline) = history.timeline(self.named.key(), self.sources.revision(), 0).await? else {
            let start = history.start().await?.map(|start| format!("the history starts at {}", shown(&start)));
            let start = start.unwrap_or_else(|| "nothing is recorded yet".to_owned());
            let (object, plural) = (format!("{} {}", resource.singular, self.named.path()), &resource.plural);
            bail!("no {object} is recorded: {start} (`kubectl get {plural} -A` lists those that exist)");
        };
        Ok(timeline)
    }

    async fn story(&self, timeline: &Timeline, filter: Filter) -> Result<Story> {
        let (diagnosis, now) = self.sources.diagnose_recorded(&self.named, timeline).await?;
        Ok(Story::new(diagnosis, timeline, &now, filter))
    }
}

fn save(story: &Story, page: &Path) -> Result<()> {
    balsa_cluster::support::files::write_private(page, story.html()?).with_context(|| format!("{}", page.display()))?;
    files::own_tree_like_folder(page);
    Ok(())
}

/// Writes the story of a pod (`namespace/name`) as a page.
pub fn write_page(layout: &Layout, access: &Access, pod: &str, page: &Path) -> Result<()> {
    runtime::new()?.block_on(async {
        let subject = Subject::open(layout, access, &["pod".to_owned(), pod.to_owned()], &Scope::default(), None).await?;
        save(&subject.story(&subject.timeline().await?, Filter::default()).await?, page)
    })
}

pub fn story(options: &Options) -> Result<()> {
    let _activity = progress::begin("reading the history");
    let opened = options.source.open()?;
    runtime::new()?.block_on(run(options, &opened))
}

async fn run(options: &Options, opened: &Opened) -> Result<()> {
    let Opened { layout, access, .. } = opened;
    let at = options.at.as_deref().map(|typed| opened.when(typed));
    let scope = lookup::scope(layout, options.namespace.as_ref(), options.all_namespaces);
    let subject = Subject::open(layout, access, &options.object, &scope, at.as_deref()).await?;
    let timeline = subject.timeline().await?;
    let story = subject.story(&timeline, Filter { all: options.all, after_us: None }).await?;
    if let Some(url) = &options.otlp {
        ensure!(!timeline.uid().is_empty(), "{} was never created, so it has no trace", subject.named.path());
        let spans = balsa_traces::export(url, timeline.uid(), &timeline.steps).await;
        done!("{} spans sent as trace {}", spans.with_context(|| format!("--otlp {url}"))?, timeline.uid().replace('-', ""));
    }
    if let Some(page) = &options.html {
        save(&story, page)?;
        let written = Line::from("written to ").with(Style::Link, page.display());
        return show(Text::from_iter([Line::from(&story.sentence), Line::default(), written]));
    }
    let _following = progress::pause();
    report(options.output, &story, Story::text)?;
    let newest = |timeline: &Timeline| timeline.steps.iter().map(|step| step.began_us).max().unwrap_or(timeline.began_us);
    let (mut shown_us, mut seen) = (story.newest_us().unwrap_or(timeline.began_us), (newest(&timeline), timeline.steps.len()));
    while options.follow && options.at.is_none() {
        tokio::time::sleep(FOLLOW).await;
        let timeline = subject.timeline().await?;
        if std::mem::replace(&mut seen, (newest(&timeline), timeline.steps.len())) == seen {
            continue;
        }
        let more = subject.story(&timeline, Filter { all: options.all, after_us: Some(shown_us) }).await?;
        if let Some(newer) = more.newest_us() {
            shown_us = newer;
            show(Line::default())?;
            report(options.output, &more, Story::text)?;
        }
    }
    Ok(())
}
