//! `export` and `import`.

use std::fs::File;
use std::path::Path;

use anyhow::{Context as _, Result, ensure};
use balsa_cluster::definition::layout::Layout;
use balsa_cluster::docker::engine::Engine;
use balsa_cluster::plan::warnings;
use balsa_cluster::support::progress::Progress;
use balsa_cluster::support::system;
use balsa_terminal::warning;
use tempfile::NamedTempFile;

use super::client::Worker;
use super::notes;
use crate::manifest::{Manifest, Summary, check_name, megabytes};
use crate::protocol::{Created, Request, Source};

/// Makes a new file, readable by its owner alone, that gets its name once `write` has succeeded.
fn create(path: &Path, write: impl FnOnce(&File) -> Result<()>) -> Result<()> {
    ensure!(path.symlink_metadata().is_err(), "{} exists already: delete it, or choose another name", path.display());
    let absolute = std::path::absolute(path)?;
    let folder = absolute.parent().unwrap_or(&absolute);
    let failed = || format!("cannot create {}", path.display());
    // A file without a name leaves nothing behind after a kill, but not every file system has them.
    if let Ok(file) = system::create_unnamed(folder) {
        write(&file)?;
        return system::give_name(&file, path).with_context(failed);
    }
    ensure!(folder.is_dir(), "{}: there is no folder {}", failed(), folder.display());
    let partial = NamedTempFile::with_suffix_in(".partial", folder).with_context(failed)?;
    write(partial.as_file())?;
    partial.persist_noclobber(path).map(drop).with_context(failed)
}

pub fn export(name: &str, path: &Path) -> Result<()> {
    check_name(name)?;
    let engine = Engine::connect()?;
    create(path, |file| {
        let mut worker = Worker::without_cluster(&engine)?;
        let manifest: Manifest = worker.ask(&Request::Describe(Source::Snapshot(name.to_owned())))?;
        let saved = Layout::new(manifest.settings()?);
        if let Some(lost) = warnings::of_export(&saved, &Layout::new(manifest.portable()?.settings()?)) {
            warning!("{lost}");
        }
        Progress::start().run("exporting", |say| {
            worker.transfer::<()>(&Request::Export(name.to_owned()), Some(file), say)?;
            file.sync_all().context("cannot write the file")?;
            Ok(((), megabytes(file.metadata()?.len())))
        })
    })
}

/// Without a `name`, the snapshot keeps the one that it was exported with.
pub fn import(path: &Path, name: Option<String>, allow_host_access: bool) -> Result<Summary> {
    name.as_deref().map(check_name).transpose()?;
    let file = File::open(path).with_context(|| format!("cannot read {}", path.display()))?;
    let engine = Engine::connect()?;
    let mut worker = Worker::without_cluster(&engine)?;
    let request = Request::Import { name, allow_host_access };
    let Created { summary, survey } = Progress::start().run("importing", |say| {
        let created: Created = worker.transfer(&request, Some(&file), say)?;
        let size = megabytes(created.summary.bytes);
        Ok((created, size))
    })?;
    notes::print_omissions(survey.as_ref());
    notes::print_images(&engine, &worker.ask(&Request::Describe(Source::Snapshot(summary.name.clone())))?);
    Ok(summary)
}
