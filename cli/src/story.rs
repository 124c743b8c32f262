//! `story`: fetches an object's history and prints, saves or exports it.

use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context as _, Result, bail, ensure};
use balsa_cluster::connect::access::Access;
use balsa_cluster::definition::layout::Layout;
use balsa_cluster::state::select::Flags;
use balsa_cluster::support::files;
use balsa_cluster::support::runtime;
use balsa_explain::name::Named;
use balsa_explain::story::{Filter, Story};
use balsa_explain::terminal::line;
use balsa_explain::timeline::Timeline;
use balsa_explain_gather::history::shown;
use balsa_explain_gather::{Objects, Sources};
use clap::Args;

use crate::output::{Output, print};

/// How often `--follow` polls.
const FOLLOW: Duration = Duration::from_millis(500);

/// Flags of `story`.
#[derive(Args, Debug, Clone)]
pub struct Options {
    /// The pod, or any other object: NAME, NAMESPACE/NAME, KIND/NAME or KIND NAME, as kubectl takes them; deleted objects too.
    #[arg(required = true, num_args = 1..=2, value_name = "OBJECT")]
    object: Vec<String>,
    /// Namespace of the object.
    #[arg(short, long, default_value = "default")]
    namespace: String,
    /// Show every step, including repeats and store writes.
    #[arg(long)]
    all: bool,
    /// Follow new steps until Ctrl-C.
    #[arg(short, long)]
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
    cluster: Flags,
}

/// An object in a cluster's history.
struct Subject<'a> {
    sources: Sources<'a>,
    named: Named,
}

impl<'a> Subject<'a> {
    async fn open(layout: &'a Layout, access: &'a Access, words: &[String], namespace: &str, at: Option<&str>) -> Result<Self> {
        let sources = Sources::open(layout, access, at, Objects::Record).await?;
        let named = sources.facts(false).await?.catalog.parse(words, namespace)?;
        Ok(Self { sources, named })
    }

    fn key(&self) -> String {
        self.named.resource.key(&self.named.namespace, &self.named.name)
    }

    async fn timeline(&self) -> Result<Timeline> {
        let (history, resource) = (self.sources.history().await?, &self.named.resource);
        let Some(timeline) = history.timeline(self.key(), self.sources.revision(), 0).await? else {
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
    std::fs::write(page, story.html()?).with_context(|| format!("{}", page.display()))?;
    files::own_tree_like_folder(page);
    Ok(())
}

/// Writes the story of a pod (`namespace/name`) as a page.
pub fn write_page(layout: &Layout, access: &Access, pod: &str, page: &Path) -> Result<()> {
    runtime::new()?.block_on(async {
        let subject = Subject::open(layout, access, &["pod".to_owned(), pod.to_owned()], "", None).await?;
        save(&subject.story(&subject.timeline().await?, Filter::default()).await?, page)
    })
}

pub fn story(options: &Options) -> Result<()> {
    let layout = options.cluster.find()?;
    runtime::new()?.block_on(run(options, &layout, &Access::open(&layout)?))
}

async fn run(options: &Options, layout: &Layout, access: &Access) -> Result<()> {
    let subject = Subject::open(layout, access, &options.object, &options.namespace, options.at.as_deref()).await?;
    let timeline = subject.timeline().await?;
    let story = subject.story(&timeline, Filter { all: options.all, after_us: None }).await?;
    if let Some(url) = &options.otlp {
        ensure!(!timeline.uid().is_empty(), "{} was never created, so it has no trace", subject.named.path());
        let spans = balsa_observer::traces::export(url, timeline.uid(), &timeline.steps).await;
        eprintln!("{} spans sent as trace {}", spans.with_context(|| format!("--otlp {url}"))?, timeline.uid().replace('-', ""));
    }
    if let Some(page) = &options.html {
        save(&story, page)?;
        return print(&format!("{}\n\nwritten to {}\n", line(&story.sentence), page.display()));
    }
    options.output.print(&story, Story::text)?;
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
            print(&format!("\n{}", more.text()))?;
        }
    }
    Ok(())
}
