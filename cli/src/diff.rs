//! `diff`: reads the keys of two revisions from the observer, and prints what `balsa_explain::diff` makes of them.

use std::collections::BTreeSet;

use anyhow::{Context as _, Result, ensure};
use balsa_chaos::menu;
use balsa_cluster::definition::layout::Layout;
use balsa_cluster::support::runtime;
use balsa_explain::diff::{Change, Entry, decode_hashes, fields, is_detail, is_selected};
use balsa_explain::lookup::{Found, check_namespace};
use balsa_explain::words::counted;
use balsa_explain_gather::history::{History, object, shown};
use balsa_explain_gather::{Objects, Sources};
use balsa_keys::{ROOT, split_key};
use balsa_proto::observer::Moment;
use balsa_terminal::{Style, Text, progress, warning};
use bytes::Bytes;
use clap::Args;
use serde::Serialize;
use serde_json::{Value, json};

use crate::lookup;
use crate::output::{Output, report};
use crate::source::{Opened, Source};

/// Flags of `diff`.
#[derive(Args, Debug, Clone)]
pub struct Options {
    /// Start time or revision: `-10m`, `14:05`, `rev:2207`.
    #[arg(allow_hyphen_values = true)]
    from: String,
    /// End time or revision.
    #[arg(allow_hyphen_values = true, default_value = "now")]
    to: String,
    /// Only this object or kind: NAME, KIND, KIND/NAME or KIND NAME. TO can be left out.
    #[arg(num_args = 1..=2)]
    object: Vec<String>,
    /// Only this namespace.
    #[arg(short, long)]
    namespace: Option<String>,
    /// Look for OBJECT in all namespaces.
    #[arg(short = 'A', long, conflicts_with = "namespace")]
    all_namespaces: bool,
    /// Include leases, events, heartbeats and every field of a status.
    #[arg(long)]
    all: bool,
    /// Output format.
    #[arg(short, long, value_enum, default_value = "text")]
    output: Output,
    #[command(flatten)]
    source: Source,
}

/// Separates the times from the words that name an object, which begin with a letter or have a slash.
fn times_and_object(words: impl IntoIterator<Item = String>) -> (Vec<String>, Vec<String>) {
    words.into_iter().partition(|word| {
        let is_name = word.starts_with(char::is_alphabetic) || word.contains('/');
        !is_name || word.starts_with("rev:") || balsa_explain::time::parse(word, &jiff::Zoned::now()).is_ok()
    })
}

/// The objects that the command line asks for.
struct Selection {
    found: Option<Found>,
    namespace: Option<String>,
    all: bool,
}

impl Selection {
    async fn new(options: &Options, words: &[String], layout: &Layout, sources: &Sources<'_>) -> Result<Self> {
        let mut selection = Self { found: None, namespace: options.namespace.clone(), all: options.all };
        if !words.is_empty() {
            let scope = lookup::scope(layout, options.namespace.as_ref(), options.all_namespaces);
            selection.found = Some(lookup::find(sources, &mut sources.facts(false).await?, words, &scope, |_, _| false).await?);
            selection.namespace = Some(scope.chosen().to_owned()).filter(|namespace| !namespace.is_empty());
        }
        Ok(selection)
    }

    /// The resource and the name of a key, if it is selected.
    fn select<'k>(&self, key: &'k Bytes) -> Option<(&'k str, &'k str)> {
        let (resource, name) = split_key(std::str::from_utf8(key).ok()?)?;
        let namespace = self.namespace.as_deref();
        let is_wanted = match &self.found {
            None => is_selected(resource, name, namespace, self.all),
            Some(Found::Objects(all)) => all.iter().any(|one| one.resource.qualified() == resource && one.path() == name),
            Some(Found::Kind(kind)) => {
                kind.qualified() == resource && is_selected(resource, name, namespace.filter(|_| kind.is_namespaced), true)
            }
        };
        is_wanted.then_some((resource, name))
    }
}

/// `-o json`
#[derive(Serialize)]
struct Difference {
    from: Value,
    to: Value,
    /// Deleted objects, then created ones, then changed ones.
    changes: Vec<Entry>,
    /// Details of a status and annotations that only `--all` shows.
    hidden_fields: usize,
}

async fn compare(history: &History, selection: &Selection, from: Moment, to: Moment) -> Result<Difference> {
    let before: BTreeSet<Bytes> = history.keys(ROOT, from.revision, 0, true).await?.into_iter().map(|kv| kv.key).collect();
    let after: BTreeSet<Bytes> = history.keys(ROOT, to.revision, 0, true).await?.into_iter().map(|kv| kv.key).collect();
    let mut keys: Vec<_> = before.difference(&after).map(|key| (key.clone(), Change::Deleted)).collect();
    keys.extend(after.difference(&before).map(|key| (key.clone(), Change::Created)));
    let mut hidden_fields = 0;
    for kv in history.keys(ROOT, to.revision, from.revision, false).await?.iter().filter(|kv| before.contains(&kv.key)) {
        let Some((resource, _)) = selection.select(&kv.key) else { continue };
        let old = history.get(kv.key.clone(), from.revision).await?;
        let Some((mut old, mut new)) = old.as_ref().and_then(object).zip(object(kv)) else { continue };
        if resource == "secrets" {
            decode_hashes(&mut old);
            decode_hashes(&mut new);
        }
        let changed = fields(&old, &new, selection.all).into_iter();
        let (hidden, kept): (Vec<_>, Vec<_>) = changed.partition(|field| !selection.all && is_detail(resource, field));
        hidden_fields += hidden.len();
        if !kept.is_empty() {
            keys.push((kv.key.clone(), Change::Updated(kept)));
        }
    }
    let mut changes = Vec::new();
    for (key, change) in keys {
        let Some((resource, name)) = selection.select(&key) else { continue };
        let timeline = history.timeline(format!("{resource}/{name}"), to.revision, 0).await?;
        changes.push(Entry::new(resource, name, change, timeline.as_ref(), &(from.revision + 1..=to.revision)));
    }
    let moment =
        |moment: Moment| json!({"revision": moment.revision, "time": jiff::Timestamp::from_millisecond(moment.at_ms).ok()});
    Ok(Difference { from: moment(from), to: moment(to), changes, hidden_fields })
}

async fn run(options: &Options, opened: &Opened) -> Result<()> {
    let Opened { layout, access, .. } = opened;
    let (times, words) = times_and_object([&options.from, &options.to].into_iter().chain(&options.object).cloned());
    // The default of TO is no start.
    let start = times.first().filter(|time| *time != "now" || options.from == "now");
    let start =
        start.with_context(|| format!("{:?} is not a time: begin with one such as -10m, 14:05 or rev:2207", options.from))?;
    ensure!(times.len() <= 2, "give at most two times; a name that begins with a digit needs its kind, as KIND/NAME");
    let end = times.get(1).map_or("now", String::as_str);
    let sources = Sources::open(layout, access, Some(&opened.when(end)), Objects::RecordOnly, menu::list_active).await?;
    let history = sources.history().await?;
    let to = sources.moment().context("nothing is recorded yet")?;
    let from = if start == end { to } else { history.moment(&opened.when(start)).await? };
    ensure!(from.revision <= to.revision, "{start} is later than {end}");
    let selection = Selection::new(options, &words, layout, &sources).await?;
    let difference = compare(history, &selection, from, to).await?;
    // A namespace that was deleted in between has changes.
    if let Some(namespace) = selection.namespace.filter(|_| difference.changes.is_empty())
        && let Err(error) = sources.run(&mut sources.facts(false).await?, |facts| check_namespace(facts, &namespace)).await?
    {
        warning!("{error}");
    }
    report(options.output, &difference, |Difference { changes, hidden_fields, .. }| {
        let mut text = Text::from(Style::Dim.of(format!("from {} ", shown(&from))).aside(format!("to {}", shown(&to))));
        changes.iter().for_each(|entry| text.append(entry.text()));
        if *hidden_fields > 0 {
            text.push(
                Style::Dim.of(format!("{} of status and annotations not shown; use --all.", counted(*hidden_fields, "field"))),
            );
        } else if changes.is_empty() {
            text.push("no changes");
        }
        text
    })
}

pub fn diff(options: &Options) -> Result<()> {
    let _activity = progress::begin("reading the history");
    let opened = options.source.open()?;
    runtime::new()?.block_on(run(options, &opened))
}

#[cfg(test)]
mod tests {
    #[test]
    fn an_object_may_stand_where_a_time_does() {
        let (times, object) = super::times_and_object(["-5m", "deploy", "now", "rev:x", "25:99", "1a/web"].map(str::to_owned));
        assert_eq!(times, ["-5m", "now", "rev:x", "25:99"]);
        assert_eq!(object, ["deploy", "1a/web"]);
    }
}
