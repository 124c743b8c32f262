//! The verbs of `balsa snapshot`, and `up --from`.

mod client;
mod compose;
mod notes;
pub mod restore;
pub mod transfer;

pub use client::image as helper_image;

use anyhow::Result;
use balsa_cluster::containers::faults;
use balsa_cluster::docker::engine::Engine;
use balsa_cluster::plan::restore::check_one_engine;
use balsa_cluster::state::select::Flags;
use balsa_cluster::support::lock;
use balsa_cluster::support::progress::Progress;

use crate::manifest::{Summary, check_name};
use crate::protocol::{Created, Request};
use client::Worker;

pub fn save(name: &str, cluster: &Flags) -> Result<Summary> {
    check_name(name)?;
    let engine = Engine::connect()?;
    let _lock = lock::cluster(&cluster.find()?.cluster)?;
    // Again: the command that held the lock may have deleted the cluster.
    let layout = cluster.find()?;
    check_one_engine(&layout)?;
    faults::warn(&engine, &layout, "the snapshot keeps its changes to objects and volumes, such as a cordon")?;
    let created: Created = Progress::start().run("saving", |say| {
        let created = Worker::for_save(&engine, &layout)?.call(&Request::Save(name.to_owned()), say)?;
        Ok((created, String::new()))
    })?;
    notes::print_omissions(created.survey.as_ref());
    Ok(created.summary)
}

/// The summary of each snapshot, or why it cannot be read.
pub fn list() -> Result<Vec<Result<Summary, String>>> {
    let engine = Engine::connect()?;
    if !client::has_volume(&engine)? {
        return Ok(Vec::new());
    }
    Worker::without_cluster(&engine)?.ask(&Request::List)
}

pub fn delete(name: &str) -> Result<()> {
    check_name(name)?;
    Worker::without_cluster(&Engine::connect()?)?.ask(&Request::Delete(name.to_owned()))
}
