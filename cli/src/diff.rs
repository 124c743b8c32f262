//! `diff`: reads the keys of two revisions from the observer, and prints what `balsa_explain::diff` makes of them.

use std::collections::BTreeSet;

use anyhow::{Result, ensure};
use balsa_cluster::connect::access::Access;
use balsa_cluster::definition::layout::Layout;
use balsa_cluster::state::select::Flags;
use balsa_cluster::support::runtime;
use balsa_explain::diff::{Change, fields, is_selected, render};
use balsa_explain_gather::history::{History, object, shown};
use balsa_keys::{ROOT, split_key};
use bytes::Bytes;
use clap::Args;

use crate::output::print;

/// Flags of `diff`.
#[derive(Args, Debug, Clone)]
pub struct Options {
    /// Start time or revision: `-10m`, `14:05`, `rev:2207`.
    #[arg(allow_hyphen_values = true)]
    from: String,
    /// End time or revision.
    #[arg(allow_hyphen_values = true, default_value = "now")]
    to: String,
    /// Only this namespace.
    #[arg(short, long)]
    namespace: Option<String>,
    /// Include leases, events and heartbeats.
    #[arg(long)]
    all: bool,
    #[command(flatten)]
    cluster: Flags,
}

impl Options {
    /// The resource and the name of a key, if the flags select it.
    fn select<'k>(&self, key: &'k Bytes) -> Option<(&'k str, &'k str)> {
        let (resource, name) = split_key(std::str::from_utf8(key).ok()?)?;
        is_selected(resource, name, self.namespace.as_deref(), self.all).then_some((resource, name))
    }
}

/// Deleted keys, then created ones, then updated ones.
async fn changes(history: &History, options: &Options, from: i64, to: i64) -> Result<Vec<(Bytes, Change)>> {
    let before: BTreeSet<Bytes> = history.keys(ROOT, from, 0, true).await?.into_iter().map(|kv| kv.key).collect();
    let after: BTreeSet<Bytes> = history.keys(ROOT, to, 0, true).await?.into_iter().map(|kv| kv.key).collect();
    let mut changes: Vec<_> = before.difference(&after).map(|key| (key.clone(), Change::Deleted)).collect();
    changes.extend(after.difference(&before).map(|key| (key.clone(), Change::Created)));
    for kv in history
        .keys(ROOT, to, from, false)
        .await?
        .iter()
        .filter(|kv| before.contains(&kv.key) && options.select(&kv.key).is_some())
    {
        let old = history.get(kv.key.clone(), from).await?;
        let (Some(old), Some(new)) = (old.as_ref().and_then(object), object(kv)) else { continue };
        let fields = fields(&old, &new, options.all);
        changes.extend((!fields.is_empty()).then(|| (kv.key.clone(), Change::Updated(fields))));
    }
    Ok(changes)
}

async fn run(options: &Options, layout: &Layout, access: &Access) -> Result<()> {
    let history = History::connect(layout, access).await?;
    let (from, to) = (history.moment(&options.from).await?, history.moment(&options.to).await?);
    ensure!(from.revision <= to.revision, "{} is later than {}", options.from, options.to);
    let mut out = format!("from {} to {}\n", shown(&from), shown(&to));
    for (key, change) in changes(&history, options, from.revision, to.revision).await? {
        let Some((resource, name)) = options.select(&key) else { continue };
        let timeline = history.timeline(format!("{resource}/{name}"), to.revision, 0).await?;
        out += &render(resource, name, &change, timeline.as_ref(), &(from.revision + 1..=to.revision));
    }
    print(&out)
}

pub fn diff(options: &Options) -> Result<()> {
    let layout = options.cluster.find()?;
    runtime::new()?.block_on(run(options, &layout, &Access::open(&layout)?))
}
