//! Saving a cluster as of one moment.
//!
//! While agents and pods are frozen, no volume changes. So a backup of the store from any instant of the freeze fits the volumes,
//! and the stores need not be frozen, which would cost an election.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, bail, ensure};
use balsa_cluster::compose::pod_stopper::own_endpoint;
use balsa_cluster::connect::access::Access;
use balsa_cluster::connect::health;
use balsa_cluster::containers::present;
use balsa_cluster::definition::layout::{Layout, number_of};
use balsa_cluster::definition::settings::Settings;
use balsa_cluster::disk::folder::Content;
use balsa_cluster::disk::{pki, switch};
use balsa_cluster::docker::engine::Engine;
use balsa_cluster::plan::restore::check_one_engine;
use balsa_cluster::state::select;
use balsa_cluster::support::files::names;
use balsa_store::tools::offline;

use super::freeze::Freeze;
use super::library::Library;
use super::link;
use crate::manifest::{BACKUP, Manifest, STATE, Summary, VERSION};
use crate::objects::Survey;
use crate::protocol::Created;
use crate::worker::copy::Pass;
use crate::worker::disks::Disks;

/// The passes before the freeze end after this many, or after one that was this quick.
const MAX_PASSES: usize = 4;
const QUICK: Duration = Duration::from_millis(150);
/// How often the frozen pass is repeated for containers that started or ended during it.
const MAX_FROZEN_PASSES: usize = 20;

/// Whether a part of a state is a store's folder.
pub fn is_store(part: &Path) -> bool {
    part.to_str().is_some_and(|part| number_of(part, "data/store").is_some())
}

/// The stores' folders in a state.
pub fn stores(state: &Path) -> Result<Vec<PathBuf>> {
    Ok(switch::parts(state)?.iter().filter(|part| is_store(part)).map(|part| state.join(part)).collect())
}

/// Makes one backup of the stores' folders in a copy of a state. Returns the id of their group.
pub fn back_up_stopped(copy: &Path, backup: &Path) -> Result<u64> {
    balsa_cluster::support::runtime::new()?.block_on(offline::backup_of_stopped(&stores(copy)?, backup))
}

pub fn remove_stores(copy: &Path) -> Result<()> {
    Ok(stores(copy)?.iter().try_for_each(fs::remove_dir_all)?)
}

/// Replaces those folders by their backup.
fn consolidate(copy: &Path, backup: &Path) -> Result<u64> {
    let id = back_up_stopped(copy, backup)?;
    remove_stores(copy).map(|()| id)
}

/// Finds the volumes that have had a directory, and have none in a copy of a state.
pub fn note_missing_data(copy: &Path, survey: &mut Survey) -> Result<()> {
    let nodes = copy.join("nodes");
    let mut folders = Vec::from_iter(names(&nodes)?.iter().map(|node| nodes.join(node).join("local-volumes")));
    folders.push(copy.join("shared"));
    for (handle, claim) in &survey.claims {
        if !folders.iter().any(|folder| folder.join(handle).is_dir()) {
            survey.without_data.insert(claim.clone());
        }
    }
    Ok(())
}

/// The survey of a copy of the state, before its objects are added.
pub fn begin_survey(copy: &Path, layout: &Layout) -> Survey {
    let mounts = layout.node_shapes.values().flat_map(|shape| &shape.mounts);
    let outside = mounts.map(|mount| format!("mount {}", mount.host_path.display())).collect();
    // A snapshot that came as a file has none.
    let has_node_files = layout.private_files && copy.join("nodes/node1/host").is_dir();
    let named_nodes = layout.named_nodes().map(|(_, name)| name.to_owned()).collect();
    Survey { has_node_files, named_nodes, outside, ..Survey::default() }
}

fn layout_of(state: &Path) -> Result<Layout> {
    let Content::Cluster(saved) = select::content(state)? else { bail!("the cluster has no data to save") };
    let layout = Layout::new(saved.settings);
    check_one_engine(&layout)?;
    ensure!(
        saved.has_record && !saved.stores.is_empty() && !saved.is_recovering,
        "the cluster lacks its record or its data, or a repair was interrupted: run `{}` first",
        layout.hint("up")
    );
    Ok(layout)
}

/// The way to the stores and the number of their leader, if they run and have one.
fn leader(engine: &Engine, layout: &Layout) -> Result<Option<(Access, u8)>> {
    let processes = present::processes(engine, layout)?;
    let running = processes.iter().filter(|process| process.runs).filter_map(|process| number_of(process.service(), "store"));
    let access = Access::inside(layout, pki::admin(layout)?.0)?;
    let replies = engine.block_on(async |_| health::stores(layout, &access, running).await);
    if let Some(split) = health::split(layout, &replies) {
        bail!("{split}");
    }
    Ok(health::leader(&replies).ok().map(|number| (access, number)))
}

/// Copies the state, and returns with its writers frozen and the time at which they were.
fn copy(state: &Path, to: &Path, with_stores: bool, freeze: &mut Freeze<'_>) -> Result<(Pass, Instant)> {
    fs::create_dir(to)?;
    let mut tick = link::progress(Some(to));
    let mut disks = Disks::default();
    let mut run = |mut next: Pass, previous: &Pass, disks: &mut Disks| {
        next.detours = disks.detours(state, with_stores)?;
        let mut parts = switch::parts(state)?;
        parts.retain(|part| with_stores || !is_store(part));
        next.run(previous, state, &parts, to, &mut tick)
    };
    let mut pass = Pass::default();
    for _ in 0..MAX_PASSES {
        let next = Pass::preliminary();
        let started = Instant::now();
        pass = run(next, &pass, &mut disks)?;
        if started.elapsed() < QUICK {
            break;
        }
    }
    let frozen = Instant::now();
    for _ in 0..MAX_FROZEN_PASSES {
        link::check_command()?;
        freeze.extend()?;
        pass = run(pass.successor(), &pass, &mut disks)?;
        if pass.missed.is_empty() && freeze.is_whole()? && disks.are_unchanged(state, with_stores)? {
            return Ok((pass, frozen));
        }
        std::thread::sleep(Duration::from_millis(50));
    }
    match pass.missed.iter().next() {
        Some(path) => bail!("{} keeps changing while the pods are frozen: stop what else writes there", path.display()),
        None => bail!("containers keep starting, or have no cgroup that can be frozen: try again, or save after `down`"),
    }
}

pub fn save(state: &Path, library: &Library, name: &str) -> Result<Created> {
    library.check_free(name)?;
    let layout = &layout_of(state)?;
    let engine = &Engine::at(own_endpoint()?)?;
    let has_own_store = layout.etcd.is_none();
    let channel = match leader(engine, layout)?.filter(|_| has_own_store) {
        Some((access, number)) => Some(engine.block_on(async |_| health::connect(layout, &access, number).await)?),
        None => None,
    };
    let draft = library.begin()?;
    let copied = draft.path().join(STATE);
    let backup = draft.path().join(BACKUP);

    let mut freeze = Freeze::new(engine, state, &layout.cluster, channel.is_none());
    let (pass, frozen) = copy(state, &copied, channel.is_none(), &mut freeze)?;
    let mut summary = Summary {
        name: name.to_owned(),
        cluster: layout.cluster.clone(),
        created: jiff::Timestamp::now(),
        bytes: pass.bytes,
        files: pass.files,
        frozen_seconds: 0.0,
    };
    let thaw = || {
        if !freeze.is_empty() {
            summary.frozen_seconds = frozen.elapsed().as_secs_f64();
        }
        drop(freeze);
    };
    let store_id = match channel {
        Some(channel) => engine.block_on(async |_| offline::backup_of_running(channel, &backup, thaw).await),
        None => {
            thaw();
            if has_own_store { consolidate(&copied, &backup) } else { Ok(0) }
        }
    };
    let store_id =
        store_id.with_context(|| format!("cannot save the objects (`{}` repairs the stores, or says how)", layout.hint("up")))?;

    let mut survey = None;
    if has_own_store {
        let survey = survey.insert(begin_survey(&copied, layout));
        offline::read_backup(&backup, &mut |key, value| survey.add(key, value))?;
        note_missing_data(&copied, survey)?;
        summary.bytes += fs::metadata(&backup)?.len();
    }
    let images = survey.as_ref().map(|survey| image_ids(engine, survey)).unwrap_or_default();
    let record = Settings { state: None, ..layout.settings() }.to_yaml()?;
    let manifest = Manifest { version: VERSION, summary, record, needs: Vec::new(), store_id, images };
    link::check_command()?;
    library.publish(draft, &manifest)?;
    Ok(Created { summary: manifest.summary, survey })
}

fn image_ids(engine: &Engine, survey: &Survey) -> BTreeMap<String, String> {
    let of_container = |id: &String| {
        let id = id.rsplit('/').next()?;
        engine.block_on(async |api| api.inspect_container(id, None).await).ok()?.image
    };
    let mut ids = BTreeMap::new();
    // The proxy's image follows the program, as those of the other services do.
    for (name, container) in survey.images.iter().filter(|(name, _)| !name.starts_with("balsa/ingress:")) {
        // The tag may have moved since the container started.
        let id = container.as_ref().and_then(of_container).or_else(|| engine.image_id(name));
        ids.extend(id.map(|id| (name.clone(), id)));
    }
    ids
}
