//! The snapshot and the clones of `--clone` and `--shrink`. The user's own cluster is only saved, and never restored.
//!
//! They are made by this program's own commands. Their name is noted in the user's cluster first, so that a later command can
//! remove what a killed one has left.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use anyhow::{Context as _, Result, ensure};
use balsa_api::builtin_storage::is_builtin;
use balsa_api::pod::is_terminal;
use balsa_cluster::definition::layout::Layout;
use balsa_cluster::definition::settings::Settings;
use balsa_cluster::state::select::Flags;
use balsa_cluster::support::{files, lock};
use k8s_openapi::api::batch::v1::CronJob;
use k8s_openapi::api::core::v1::{PersistentVolume, Pod, PodSpec};
use serde_json::Value;
use tokio::runtime::Runtime;

use crate::application::storage::{Sharing, Storage};
use crate::cluster::{Cluster, RUNS, Site};
use crate::terminal::progress;

/// One snapshot, and at most one clone at a time. Both have the same name.
pub struct Clones<'a> {
    pub source: &'a Layout,
    name: String,
    /// The claims that get chaos disks.
    claims: &'a BTreeSet<String>,
}

/// This program, without the variables and the checkout that could select the user's cluster.
fn program(words: &[&str]) -> Result<Command> {
    let mut command = Command::new(std::env::current_exe()?);
    command.args(words).current_dir("/").env_remove("BALSA_CLUSTER").env_remove("BALSA_STATE_DIR").stdin(Stdio::null());
    Ok(command)
}

fn run(words: &[&str]) -> Result<()> {
    let output = program(words)?.output()?;
    ensure!(output.status.success(), "`{}` failed:\n{}", words.join(" "), String::from_utf8_lossy(&output.stderr).trim());
    Ok(())
}

fn wipe(name: &str) -> Result<()> {
    run(&["down", "--cluster", name, "--wipe", "--grace", "0"])
}

/// The file with the number in the name. Whatever it holds, it cannot lead to a name of another form.
fn note(state: &Path) -> PathBuf {
    state.join(RUNS).join("clone")
}

/// A cluster's name has at most 40 characters.
fn name(source: &str, number: u32) -> String {
    format!("{source:.25}-chaos-{number:08x}")
}

/// The volumes that a pod writes to and that a snapshot does not hold. Pure.
fn shared_volumes(namespace: &str, mut pod: PodSpec, volumes: &[PersistentVolume]) -> Option<String> {
    let specs = volumes.iter().flat_map(|volume| &volume.spec);
    let outside = specs.filter(|spec| spec.csi.as_ref().is_none_or(|csi| !is_builtin(&csi.driver)));
    let claims = outside.flat_map(|spec| &spec.claim_ref).filter(|claim| claim.namespace.as_deref() == Some(namespace));
    let names = Vec::from_iter(claims.flat_map(|claim| &claim.name));
    let own = pod.volumes.as_mut()?;
    own.retain(|volume| volume.persistent_volume_claim.as_ref().is_none_or(|source| names.contains(&&source.claim_name)));
    Storage::of(&pod, &[], &[]).labels(&[Sharing::OneWriter, Sharing::ManyWriters])
}

/// Refuses a cluster if its clone would write to the same data. A clone runs the pods of all namespaces.
pub async fn check_volumes(cluster: &Cluster) -> Result<()> {
    let volumes = cluster.list("").await?;
    let pods = cluster.list::<Pod>("").await?.into_iter().filter(|pod| !is_terminal(pod));
    let mut writers = Vec::from_iter(pods.map(|pod| ("pod", pod.metadata, pod.spec)));
    for CronJob { metadata, spec, .. } in cluster.list("").await? {
        writers.push(("CronJob", metadata, spec.job_template.spec.and_then(|job| job.template.spec)));
    }
    let mut shared = Vec::new();
    for (kind, metadata, pod) in writers {
        let namespace = metadata.namespace.unwrap_or_default();
        if let Some(data) = shared_volumes(&namespace, pod.unwrap_or_default(), &volumes) {
            shared.push(format!("{data} of {kind} {namespace}/{}", metadata.name.unwrap_or_default()));
        }
    }
    ensure!(
        shared.is_empty(),
        "a clone would write to the same data as this cluster: {}. Use claims of a built-in storage class, mount these \
         read-only, or accept a second writer with --allow-shared-volumes",
        shared.join(", ")
    );
    Ok(())
}

/// Removes the clone and the snapshot of this or an earlier run, and returns their name.
pub fn remove(source: &str, state: &Path) -> Result<Option<String>> {
    let Some(number) = std::fs::read_to_string(note(state)).ok().and_then(|text| text.parse().ok()) else { return Ok(None) };
    let name = name(source, number);
    wipe(&name)?;
    // It exits with 1 if any snapshot is damaged, and still lists the others.
    let listed = program(&["snapshot", "list", "--output", "json"])?.output()?.stdout;
    let snapshots: Vec<Value> = serde_json::from_slice(&listed).context("cannot list the snapshots")?;
    if snapshots.iter().any(|snapshot| snapshot["name"] == name) {
        run(&["snapshot", "delete", &name])?;
    }
    std::fs::remove_file(note(state))?;
    Ok(Some(name))
}

/// [`remove`] for what an earlier run has left. The caller holds the lock of runs.
pub fn remove_left(source: &Cluster) -> Result<()> {
    let Site { name, state, .. } = &source.site;
    if note(state).exists() {
        // The `save` of a killed run may still be going on.
        drop(lock::cluster(name)?);
    }
    remove_and_tell(name, state)
}

/// Also for `down --wipe`, which is about to delete the note.
pub fn remove_and_tell(source: &str, state: &Path) -> Result<()> {
    if let Some(name) = remove(source, state).context("cannot remove the clone of an earlier chaos run")? {
        progress(format_args!("removed {name}, the clone and snapshot of an earlier chaos run"));
    }
    Ok(())
}

impl<'a> Clones<'a> {
    pub fn save(cluster: &Cluster, source: &'a Layout, claims: &'a BTreeSet<String>) -> Result<Self> {
        ensure!(cluster.site.program != balsa_cluster::COMPOSE, "Compose cannot start a clone: use the program `balsa`");
        let number = rand::random();
        let name = name(&source.cluster, number);
        files::replace(&note(&source.state), &number.to_string(), 0o644)?;
        progress(format_args!("saving the snapshot {name}"));
        run(&["snapshot", "save", &name, "--cluster", &source.cluster, "--state", &source.state.to_string_lossy()])?;
        Ok(Self { source, name, claims })
    }

    /// Replaces the last clone by a new one.
    pub fn fresh(&self, runtime: &Runtime) -> Result<Cluster> {
        progress(format_args!("starting the clone {}", self.name));
        wipe(&self.name)?;
        let mut words = vec!["up", "--cluster", &self.name, "--from", &self.name, "--no-merge"];
        words.extend(self.claims.iter().flat_map(|claim| ["--chaos-claim", claim]));
        run(&words)?;
        runtime.block_on(Cluster::discover(Site::of(&self.layout()?)?))
    }

    /// That of the present clone.
    pub fn layout(&self) -> Result<Layout> {
        Flags::from(Settings { cluster: Some(self.name.clone()), ..Settings::default() }).find()
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{from_value, json};

    use super::*;

    #[test]
    fn a_clone_shares_what_is_written_outside_the_built_in_classes() {
        let sources = [
            ("own", json!({"csi": {"driver": balsa_api::builtin_storage::NODE_LOCAL}})),
            ("foreign", json!({"csi": {"driver": "other"}})),
            ("local", json!({"local": {"path": "/a"}})),
        ];
        let volumes = sources.map(|(claim, mut spec)| {
            spec["claimRef"] = json!({"namespace": "a", "name": claim});
            from_value(json!({"spec": spec})).unwrap()
        });
        let is_shared = |mut volume: Value, read_only: bool| {
            volume["name"] = json!("data");
            let pod = json!({"containers": [{"volumeMounts": [{"name": "data", "readOnly": read_only}]}], "volumes": [volume]});
            shared_volumes("a", from_value(pod).unwrap(), &volumes).is_some()
        };
        let of_claim = |name| is_shared(json!({"persistentVolumeClaim": {"claimName": name}}), false);
        assert_eq!(["own", "foreign", "local"].map(of_claim), [false, true, true]);
        assert_eq!([false, true].map(|read_only| is_shared(json!({"hostPath": {"path": "/a"}}), read_only)), [true, false]);
        assert!(!is_shared(json!({"emptyDir": {}}), false));
    }
}
