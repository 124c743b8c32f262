//! `story`: fetches an object's history and prints it.

use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use anyhow::{Context as _, Result, bail};
use balsa_api::kind::Kind;
use balsa_cluster::layout::Layout;
use balsa_cluster::select::Flags;
use balsa_cluster::{pki, runtime};
use balsa_explain::name;
use balsa_explain::story::life::Life;
use balsa_explain::story::{Story, bar, html, lines, sentence, text};
use balsa_process::tls::TlsIdentity;
use balsa_proto::observer::{HistoryRequest, HistoryResponse};
use clap::{Args, ValueEnum};
use serde_json::Value;

use crate::at;

/// How often `--follow` looks.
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

/// Reads the record.
struct Observer<'a> {
    layout: &'a Layout,
    identity: &'a TlsIdentity,
    /// The revision of `--at`; 0: now.
    revision: i64,
}

impl Observer<'_> {
    async fn history(&self, object: String, versions: i64) -> Result<HistoryResponse> {
        let mut client = at::observer(self.layout, self.identity).await?;
        let request = HistoryRequest { object, revision: self.revision, versions };
        Ok(client.history(request).await.map_err(|status| anyhow::anyhow!("{}", status.message().to_owned()))?.into_inner())
    }
}

fn now_us() -> i64 {
    let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    i64::try_from(since.as_micros()).unwrap_or(i64::MAX)
}

/// The story until a time; of what happened, only what began after another.
async fn tell(
    observer: &Observer<'_>,
    all: bool,
    (kind, place): (&dyn Kind, &str),
    [after_us, now_us]: [i64; 2],
) -> Result<Story> {
    let names = kind.names();
    let history = observer.history(format!("{}/{place}", kind.gvr()), 0).await?;
    let Some(life) = Life::last(&history) else {
        let first = history.first.as_ref().map_or_else(
            || "nothing is recorded yet".to_owned(),
            |first| format!("the record goes from {} to now", at::shown(first)),
        );
        bail!(
            "no {} {place} is recorded: {first} (`kubectl get {} -A` lists those that are there)",
            names.singular,
            names.plural
        );
    };
    let node = crate::why::text(life.object(), "/spec/nodeName");
    let node = match node {
        "" => None,
        name => Life::last(&observer.history(format!("nodes/{name}"), 1).await?),
    };
    let name = format!("{} {place}", names.singular);
    let node = node.as_ref().map_or(&Value::Null, Life::object);
    let about = sentence::About { name: &name, life: &life, node, now_us };
    let until_us = bar::until(&life, now_us);
    Ok(Story {
        sentence: about.sentence(),
        object: name,
        began_us: life.began_us,
        segments: bar::segments(&life, until_us),
        lines: lines::lines(&life, all, after_us),
        steps: lines::lines(&life, true, after_us),
        life,
    })
}

/// Writes the story of a pod (`namespace/name`) as a page.
pub fn write_page(layout: &Layout, pod: &str, page: &Path) -> Result<()> {
    let observer = Observer { layout, identity: &pki::admin(layout)?.1, revision: 0 };
    let story = runtime::new()?.block_on(tell(&observer, false, (name::pods()?, pod), [0, now_us()]))?;
    std::fs::write(page, html::render(&story)).with_context(|| format!("{}", page.display()))
}

/// Prints the story of an object.
pub fn story(options: &Options) -> Result<()> {
    let layout = &options.cluster.find()?;
    let (_, identity) = pki::admin(layout)?;
    let named = name::parse(&options.object)?;
    let namespace = named.namespace.unwrap_or(&options.namespace);
    let place = if named.kind.namespaced() { format!("{namespace}/{}", named.name) } else { named.name.to_owned() };
    let runtime = runtime::new()?;
    let moment = options.at.as_deref().map(|when| runtime.block_on(at::moment(layout, &identity, when))).transpose()?;
    let observer = Observer { layout, identity: &identity, revision: moment.as_ref().map_or(0, |moment| moment.revision) };
    let now = || moment.as_ref().map_or_else(now_us, |moment| moment.at_ms * 1000);
    let told = runtime.block_on(tell(&observer, options.all, (named.kind, &place), [0, now()]))?;
    if let Some(url) = &options.otlp {
        let uid = crate::why::text(told.life.object(), "/metadata/uid");
        anyhow::ensure!(!uid.is_empty(), "{} was never created, so it has no trace", told.object);
        let spans = runtime.block_on(balsa_observer::traces::export(url, uid, &told.life.steps));
        eprintln!("{} spans sent as trace {}", spans.with_context(|| format!("--otlp {url}"))?, uid.replace('-', ""));
    }
    if let Some(path) = &options.html {
        std::fs::write(path, html::render(&told)).with_context(|| format!("{}", path.display()))?;
        println!("{}\n\nwritten to {}", told.sentence, path.display());
        return Ok(());
    }
    match options.output {
        Output::Json => println!("{}", serde_json::to_string_pretty(&told)?),
        Output::Text => print!("{}", text::render(&told)),
    }
    let mut shown = told.newest();
    while options.follow && moment.is_none() {
        std::thread::sleep(FOLLOW);
        let more = runtime.block_on(tell(&observer, options.all, (named.kind, &place), [shown, now_us()]))?;
        if !more.lines.is_empty() {
            shown = shown.max(more.newest());
            print!("\n{}", text::render(&Story { segments: Vec::new(), ..more }));
        }
    }
    Ok(())
}
