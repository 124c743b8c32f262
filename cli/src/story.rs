//! `story`: fetches an object's history and prints, saves or exports it.

use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context as _, Result, bail, ensure};
use balsa_api::cursor::text;
use balsa_api::kind::Kind;
use balsa_cluster::access::Access;
use balsa_cluster::layout::Layout;
use balsa_cluster::runtime;
use balsa_cluster::select::Flags;
use balsa_explain::name;
use balsa_explain::story::{Filter, Story, Timeline};
use balsa_proto::observer::Moment;
use clap::{Args, ValueEnum};
use jiff::tz::TimeZone;
use jiff::{Timestamp, Zoned};
use serde_json::Value;

use crate::history::{History, shown};
use crate::output::print;

/// How often `--follow` polls.
const FOLLOW: Duration = Duration::from_millis(500);

/// How a story is printed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum Output {
    /// Human-readable text.
    Text,
    /// JSON.
    Json,
}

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
    history: History,
    kind: &'a dyn Kind,
    /// `default/web`, or `node1`.
    name: String,
    /// `--at`
    moment: Option<Moment>,
}

impl Subject<'_> {
    async fn story(&self, filter: Filter) -> Result<(Story, Timeline)> {
        let Self { history, kind, name, moment } = self;
        let (names, revision) = (kind.names(), moment.map_or(0, |moment| moment.revision));
        let object = format!("{} {name}", names.singular);
        let Some(timeline) = history.timeline(format!("{}/{name}", kind.gvr()), revision, 0).await? else {
            let start = history.start().await?.map(|start| format!("the history starts at {}", shown(&start)));
            let start = start.unwrap_or_else(|| "nothing is recorded yet".to_owned());
            bail!("no {object} is recorded: {start} (`kubectl get {} -A` lists those that exist)", names.plural);
        };
        let node = match text(timeline.object(), "spec.nodeName") {
            "" => None,
            node => history.timeline(format!("nodes/{node}"), revision, 1).await?,
        };
        let now = match moment {
            Some(moment) => Timestamp::from_millisecond(moment.at_ms)?.to_zoned(TimeZone::system()),
            None => Zoned::now(),
        };
        Ok((Story::new(&object, &timeline, node.as_ref().map_or(&Value::Null, Timeline::object), &now, filter), timeline))
    }
}

fn save(story: &Story, page: &Path) -> Result<()> {
    std::fs::write(page, story.html()?).with_context(|| format!("{}", page.display()))
}

/// Writes the story of a pod (`namespace/name`) as a page.
pub fn write_page(layout: &Layout, access: &Access, pod: &str, page: &Path) -> Result<()> {
    runtime::new()?.block_on(async {
        let history = History::connect(layout, access).await?;
        let subject = Subject { history, kind: name::pods()?, name: pod.to_owned(), moment: None };
        save(&subject.story(Filter::default()).await?.0, page)
    })
}

pub fn story(options: &Options) -> Result<()> {
    let layout = options.cluster.find()?;
    runtime::new()?.block_on(run(options, &layout, &Access::open(&layout)?))
}

async fn run(options: &Options, layout: &Layout, access: &Access) -> Result<()> {
    let named = name::parse(&options.object)?;
    let namespace = named.namespace.unwrap_or(&options.namespace);
    let name = if named.kind.namespaced() { format!("{namespace}/{}", named.name) } else { named.name.to_owned() };
    let history = History::connect(layout, access).await?;
    let moment = match &options.at {
        Some(when) => Some(history.moment(when).await?),
        None => None,
    };
    let subject = Subject { history, kind: named.kind, name, moment };
    let (story, timeline) = subject.story(Filter { all: options.all, after_us: None }).await?;
    if let Some(url) = &options.otlp {
        ensure!(!timeline.uid().is_empty(), "{} was never created, so it has no trace", subject.name);
        let spans = balsa_observer::traces::export(url, timeline.uid(), &timeline.steps).await;
        eprintln!("{} spans sent as trace {}", spans.with_context(|| format!("--otlp {url}"))?, timeline.uid().replace('-', ""));
    }
    if let Some(page) = &options.html {
        save(&story, page)?;
        return print(&format!("{}\n\nwritten to {}\n", story.sentence, page.display()));
    }
    match options.output {
        Output::Json => println!("{}", serde_json::to_string_pretty(&story)?),
        Output::Text => print(&story.text())?,
    }
    let mut newest_us = story.newest_us().unwrap_or(timeline.began_us);
    while options.follow && moment.is_none() {
        tokio::time::sleep(FOLLOW).await;
        let (more, _) = subject.story(Filter { all: options.all, after_us: Some(newest_us) }).await?;
        if let Some(newer) = more.newest_us() {
            newest_us = newer;
            print(&format!("\n{}", more.text()))?;
        }
    }
    Ok(())
}
