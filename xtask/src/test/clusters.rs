//! The clusters that suites run on.

use std::process::Command;

use anyhow::{Context as _, Result};
use balsa_cluster::definition::layout::{Layout, MOUNT};
use balsa_cluster::definition::settings::Settings;
use balsa_cluster::disk::folder::RECORD;
use balsa_cluster::docker::engine::Engine;
use balsa_cluster::state::{select, volume};
use balsa_cluster::support::files;
use balsa_host::run;
use balsa_tests::catalog::Cluster;

use crate::{peers, program};

/// A cluster of its own, beside any that runs already.
pub fn usual() -> Result<Layout> {
    Ok(Layout {
        cluster: "balsa-test".to_owned(),
        state: files::resolve(&select::repository()?.join(".balsa/test")),
        api_port: 6553,
        store_port: 2389,
        ..Layout::default()
    })
}

/// A cluster for one suite.
pub struct TestCluster {
    layout: Layout,
    /// The version of the sample that it starts on.
    released: Option<&'static str>,
}

impl TestCluster {
    pub fn of(cluster: Cluster) -> Result<Option<Self>> {
        let usual = usual()?;
        let small = Layout { nodes: 1, stores: 1, apiservers: 1, ..usual.clone() };
        let layout = match cluster {
            Cluster::None => return Ok(None),
            Cluster::Small | Cluster::Released("40bd97f") => small,
            Cluster::Usual | Cluster::Released("561612f") => usual,
            // Later samples are the content of a volume.
            Cluster::Released(_) => {
                let cluster = format!("{}-saved", usual.cluster);
                let state = select::unused_folder(&cluster, &[]).context("no home directory")?;
                // The record has the page on a port that the usual cluster takes for a scheduler.
                Layout { cluster, state, in_volume: true, page_port: Some(10380), ..usual }
            }
            Cluster::LittleMemory => Layout { nodes: 2, node_memory: vec!["node2=512Mi".to_owned()], ..small },
            // A separate cluster: Docker sometimes fails to remove the usual one's network, which has no IPv6.
            Cluster::DualStack => Layout {
                cluster: format!("{}-dual", usual.cluster),
                state: usual.state.with_file_name("test-dual"),
                api_port: usual.api_port + 10,
                store_port: usual.store_port + 10,
                nodes: 2,
                dual_stack: true,
                ..small
            },
            Cluster::Etcd => Layout { etcd: Some(peers::etcd()?), ..usual },
        };
        let released = if let Cluster::Released(version) = cluster { Some(version) } else { None };
        Ok(Some(Self { layout, released }))
    }

    /// Tells tests where it is.
    pub fn describe(&self, tests: &mut Command) {
        tests.env("BALSA_TEST_STATE", &self.layout.state);
        tests.env("BALSA_TEST_CLUSTER", &self.layout.cluster);
        tests.env("BALSA_TEST_STORE_PORT", self.layout.store_port.to_string());
        tests.env("BALSA_TEST_API_PORT", self.layout.api_port.to_string());
        tests.envs(self.released.map(|version| ("BALSA_TEST_RELEASED", version)));
        tests.env("KUBECONFIG", self.layout.kubeconfig());
    }

    /// Starts it, does the work, and deletes it unless it is to be kept. After a failure its logs are saved under `name`.
    pub fn with(&self, name: &str, keep: bool, work: impl FnOnce() -> Result<()>) -> Result<()> {
        // What an interrupted run left behind.
        program::discard(&self.layout)?;
        let result = self.up().and_then(|()| work());
        if result.is_err() {
            self.save_logs(name).unwrap_or_else(|error| eprintln!("no logs are saved: {error:#}"));
        }
        if keep {
            eprintln!("kept: KUBECONFIG={}", self.layout.kubeconfig().display());
            return result;
        }
        let discarded = program::discard(&self.layout);
        result.and(discarded)
    }

    fn up(&self) -> Result<()> {
        let Some(version) = self.released else { return program::up(&self.layout.settings()) };
        if self.layout.in_volume {
            self.fill_volume(version).with_context(|| format!("the sample of {version}"))?;
            // All but the ports comes from the sample's record.
            let Settings { cluster, api_port, store_port, page_port, .. } = self.layout.settings();
            return program::up(&Settings { cluster, api_port, store_port, page_port, ..Settings::default() });
        }
        balsa_tests::unpack_released(version, &self.layout.state).with_context(|| format!("the sample of {version}"))?;
        // `up` has to find that in the data.
        program::up(&Settings { stores: None, ..self.layout.settings() })
    }

    fn fill_volume(&self, version: &str) -> Result<()> {
        let sample = tempfile::tempdir()?;
        balsa_tests::unpack_released(version, sample.path())?;
        // Under the name in the sample, a cluster of the user might be wiped.
        let record = sample.path().join(RECORD);
        let text = std::fs::read_to_string(&record)?;
        std::fs::write(record, text.replace("\ncluster: saved\n", &format!("\ncluster: {}\n", self.layout.cluster)))?;
        volume::create(&Engine::connect()?, &self.layout)?;
        let docker = |words: &[&str]| run::output(Command::new("docker").args(words).current_dir(sample.path()));
        // The clusters of the earlier samples have left this image.
        let container = docker(&["create", "--volume", &format!("{}:{MOUNT}", self.layout.volume()), "balsa/pause:1"])?;
        let copied = docker(&["cp", ".", &format!("{}:{MOUNT}", container.trim())]);
        docker(&["rm", container.trim()])?;
        Ok(copied.map(drop)?)
    }

    fn save_logs(&self, name: &str) -> Result<()> {
        let folder = usual()?.state.join("logs");
        let archive = folder.join(format!("{name}.tar.gz"));
        std::fs::create_dir_all(folder)?;
        // That of an earlier run.
        std::fs::remove_file(&archive).ok();
        program::logs(&self.layout, &archive)
    }
}
