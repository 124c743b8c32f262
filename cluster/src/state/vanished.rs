//! Notices that `up` is about to start an empty cluster in the place of one that had data.

use anyhow::Result;
use balsa_terminal::say;

use crate::disk::folder::{self, Content};
use crate::disk::index::Index;
use crate::plan::Facts;
use crate::state::{select, volume};
use crate::support::shell::command;

/// Tells the user, once. Keeps the user's copy of the former keys, which `up` would overwrite.
pub fn warn(facts: &Facts) -> Result<()> {
    let layout = facts.layout();
    let lost = match &facts.content {
        Content::Cluster(saved) if saved.has_lost_stores => Some(format!("{} has no folders of its stores", layout.place())),
        Content::Empty if volume::is_copy(&facts.folder) => folder::set_aside(&facts.folder.join("pki"))?.map(|keys| {
            format!("{} was deleted, or is on another engine. Its keys are now in {}", layout.place(), keys.display())
        }),
        Content::Empty => forget_folder(&facts.name),
        _ => None,
    };
    if let Some(how) = lost {
        say!(
            "\nWarning: the data of the earlier cluster {:?} is gone: {how}. This is a new cluster. `{} snapshot list` shows the \
             snapshots, and `{}` restores one.\n",
            facts.name,
            command(),
            layout.hint("snapshot restore NAME")
        );
    }
    Ok(())
}

/// Takes a folder that has lost its cluster out of the index, and describes it.
fn forget_folder(name: &str) -> Option<String> {
    let index = Index::of_user()?;
    let mut linked = index.entries().into_iter().filter(|(filed_as, folder)| filed_as == name && !index.contains(folder));
    let (_, folder) = linked.find(|(_, folder)| select::content(folder).is_ok_and(|content| content == Content::Empty))?;
    index.remove(name, &folder);
    Some(format!("{} is missing or empty (if it has moved, name it with --state)", folder.display()))
}
