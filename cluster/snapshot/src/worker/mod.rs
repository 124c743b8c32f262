//! The verb `snapshot-worker`: carries out a command's requests, in a container on the engine.
//!
//! `copy` and `attributes` copy folders exactly, while they change. `file` is the exported file.

mod attributes;
mod copy;
mod disks;
mod file;
mod freeze;
mod library;
mod link;
mod mounts;
mod save;
mod stage;
#[cfg(test)]
mod testing;

use std::io::BufWriter;
use std::path::Path;

use anyhow::{Context as _, Result, ensure};
use balsa_cluster::definition::layout::MOUNT;
use balsa_cluster::disk::switch;
use balsa_cluster::state::{interrupted, select};
use balsa_store::tools::offline;
use serde_json::{Value, json};

use crate::manifest::{BACKUP, Manifest};
use crate::objects::Survey;
use crate::protocol::{Created, Message, PIECE, Request, SNAPSHOTS};
pub use disks::fill_disk;
use library::Library;

pub fn serve() -> Result<()> {
    let state = Path::new(MOUNT);
    if !state.exists() {
        return answer_requests(state);
    }
    mounts::hide(state)?;
    let _lock = interrupted::take_over(state)?;
    let served = answer_requests(state);
    // This deletes a state that was staged for a command that has ended.
    switch::finish(state).and(served)
}

fn answer_requests(state: &Path) -> Result<()> {
    let library = Library::open(Path::new(SNAPSHOTS))?;
    while let Some(request) = link::receive()? {
        link::send(&Message::Done(execute(request, state, &library).map_err(|error| format!("{error:#}"))))?;
    }
    Ok(())
}

fn execute(request: Request, state: &Path, library: &Library) -> Result<Value> {
    Ok(match request {
        Request::List => json!(library.list()?),
        Request::Delete(name) => json!(library.delete(&name)?),
        Request::Export(name) => json!(export(library, &name)?),
        Request::Import { name, allow_host_access } => json!(import(library, name.as_deref(), allow_host_access)?),
        Request::Inspect => json!(select::content(state)?),
        Request::Save(name) => json!(save::save(state, library, &name)?),
        Request::Describe(source) => json!(stage::describe(state, library, &source)?),
        Request::Stage { source, chaos_claims } => json!(stage::stage(state, library, &source, &chaos_claims)?),
        Request::Complete(record) => json!(stage::complete(state, *record)?),
        Request::Switch(cluster, source) => json!(stage::switch(state, &cluster, &json!(source).to_string())?),
        Request::IsUnfinished(source) => json!(switch::is_unfinished(state, &json!(source).to_string())),
        Request::Accept => json!(switch::accept(state)?),
    })
}

fn export(library: &Library, name: &str) -> Result<()> {
    let snapshot = library.get(name)?;
    let mut output = BufWriter::with_capacity(PIECE, link::Export);
    file::write(&snapshot.folder, &snapshot.manifest.clone().portable()?, &mut output, &mut link::progress(None))
}

fn import(library: &Library, name: Option<&str>, allow_host_access: bool) -> Result<Created> {
    let draft = library.begin()?;
    let accept = |mut manifest: Manifest| {
        if let Some(name) = name {
            manifest.summary.name = name.to_owned();
        }
        library.check_free(&manifest.summary.name)?;
        manifest.portable()
    };
    let manifest = file::read(&mut link::Import::default(), draft.path(), &accept, &mut link::progress(Some(draft.path())))?;
    let mut survey = Survey::default();
    offline::read_backup(&draft.path().join(BACKUP), &mut |key, value| survey.add_untrusted(key, value))
        .context("the file's objects cannot be read: export it again")?;
    ensure!(
        allow_host_access || survey.host_access.is_empty(),
        "pods of this snapshot could have access to the engine's machine: {}. If you trust the file, add --allow-host-access",
        crate::objects::some_of(&survey.host_access)
    );
    library.publish(draft, &manifest)?;
    Ok(Created { summary: manifest.summary, survey: Some(survey) })
}
