//! Gives each run the same start: a clone with the operator stopped. That is a new clone, unless the last run can be rolled back.

use anyhow::{Context as _, Result, anyhow};
use balsa_api::cursor::items_mut;
use balsa_cluster::disk::kubeconfig::{current_namespace, users_files};
use balsa_cluster::support::files;
use serde_json::Value;

use super::relay::Relay;
use super::rollback::Start;
use super::run::{self, Ended, Goal, Place};
use super::settings::{Files, Settings};
use super::store::Store;
use super::timing::Known;
use super::workload::Operator;
use crate::clones::{self, Clones};
use crate::cluster::Cluster;
use crate::session::Session;
use crate::terminal::progress;

/// A clone that is ready for runs.
struct Prepared {
    clone: Cluster,
    store: Store,
    relay: Relay,
    /// `None` if runs on it cannot be rolled back.
    start: Option<Start>,
}

pub struct Runner<'a> {
    session: &'a Session<'a>,
    clones: &'a Clones<'a>,
    operator: &'a Operator,
    settings: &'a Settings,
    files: Files,
    prepared: Option<Prepared>,
    /// Set once a rollback has turned out not to work.
    needs_new_clones: bool,
    pub known: Known,
}

impl<'a> Runner<'a> {
    pub fn new(
        session: &'a Session<'a>,
        clones: &'a Clones<'a>,
        operator: &'a Operator,
        settings: &'a Settings,
        files: Files,
    ) -> Self {
        let known = Known::default();
        Self { session, clones, operator, settings, files, prepared: None, needs_new_clones: false, known }
    }

    /// The next run gets a new clone.
    pub fn discard_clone(&mut self) {
        self.prepared = None;
    }

    pub fn run(&mut self, goal: Goal<'_>) -> Result<Ended> {
        let prepared = match self.rolled_back()? {
            Some(prepared) => prepared,
            None => self.prepare()?,
        };
        let Prepared { clone, store, relay, .. } = self.prepared.insert(prepared);
        let place = Place { clone, store, operator: self.operator, settings: self.settings, files: &self.files };
        let ended = self.session.until_interrupted(run::run(place, relay, &self.known, goal))?;
        self.known.resources.extend(ended.record.objects.iter().map(|(resource, _)| resource.clone()));
        let habits = &mut self.known.habits;
        habits.leases.extend(ended.habits.leases.iter().cloned());
        if matches!(goal, Goal::Clean(_)) {
            habits.pause = habits.pause.max(ended.habits.pause);
            habits.opening.extend(ended.habits.opening.iter().cloned());
            if !self.settings.allows_shared_volumes {
                // The pods that the operator has made would meet those of the run before.
                self.session.until_interrupted(clones::check_volumes(clone)).context("the runs are not independent")?;
            }
        }
        Ok(ended)
    }

    /// The operator's logs in the last run.
    pub fn logs(&self) -> String {
        let logs = self.prepared.as_ref().map(|Prepared { clone, .. }| self.session.until_interrupted(self.operator.logs(clone)));
        logs.unwrap_or_else(|| Err(anyhow!("there is no clone")))
            .unwrap_or_else(|error| format!("cannot read the logs: {error:#}"))
    }

    fn fall_back(&mut self, reason: &str) {
        self.needs_new_clones = true;
        progress(format_args!("each run gets a new clone, which is slower than a rollback: {reason}"));
    }

    fn rolled_back(&mut self) -> Result<Option<Prepared>> {
        let Some(mut prepared) = self.prepared.take() else { return Ok(None) };
        let Prepared { clone, store, relay, start: Some(start), .. } = &mut prepared else { return Ok(None) };
        let restored = self.session.until_interrupted(async {
            tokio::select! {
                Err(error) = relay.refuse_all() => Ok(Err(error)),
                restored = start.restore(clone, store) => Ok(restored),
            }
        })?;
        if let Err(error) = restored {
            self.fall_back(&format!("a run cannot be rolled back, since {error:#}"));
            return Ok(None);
        }
        Ok(Some(prepared))
    }

    fn prepare(&mut self) -> Result<Prepared> {
        let Self { session, operator, .. } = *self;
        let started = self.clones.fresh(session.runtime);
        // Ctrl-C also ends the command that starts the clone.
        let clone = session.until_interrupted(async { started })?;
        self.write_kubeconfigs(&clone)?;
        let store = Store::of(&clone)?;
        let relay = session.until_interrupted(async {
            operator.stop(&clone).await?;
            Relay::start(&clone, operator.user()).await
        });
        let mut relay = relay?;
        session.until_interrupted(relay.await_ready())?;
        let mut start = None;
        if !self.needs_new_clones {
            match session.until_interrupted(async { Ok(Start::save(&clone, &store).await) })? {
                Ok(saved) => start = Some(saved),
                Err(obstacle) => self.fall_back(&format!("{obstacle:#}")),
            }
        }
        Ok(Prepared { clone, store, relay, start })
    }

    /// The steps keep the namespace of the user's context. Manifests without a namespace go to the operator's.
    fn write_kubeconfigs(&self, clone: &Cluster) -> Result<()> {
        let Files { kubeconfig, kubeconfig_of_manifests, .. } = &self.files;
        clone.site.access.write_kubeconfig(kubeconfig, self.clones.layout()?)?;
        let mut config: Value = serde_yaml_ng::from_slice(&std::fs::read(kubeconfig)?)?;
        let of_user = current_namespace(&users_files(), self.clones.source).unwrap_or_else(|| "default".to_owned());
        for (path, namespace) in [(kubeconfig, &of_user), (kubeconfig_of_manifests, &self.operator.namespace)] {
            for context in items_mut(&mut config, "contexts") {
                context["context"]["namespace"] = namespace.as_str().into();
            }
            files::replace(path, &serde_yaml_ng::to_string(&config)?, 0o600)?;
        }
        Ok(())
    }
}
