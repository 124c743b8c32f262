//! `ready`: a workload has all its pods ready again within a time after the last fault, and they stay ready without restarts.

use std::cell::RefCell;
use std::rc::Rc;

use anyhow::{Result, ensure};
use async_trait::async_trait;
use balsa_api::pod::is_ready;
use balsa_checks::record::Micros;
use balsa_checks::{Checked, counted};
use k8s_openapi::api::core::v1::Pod;

use super::recovery::{Judgement, Recovery};
use super::replicas::{Replicas, time_to_recover};
use super::tracker::Tracker;
use super::{Context, Monitor, Observed, POLL, STEADY, Trace};
use crate::clock::Clock;
use crate::cluster::retry;
use crate::experiment::check::Check;
use crate::nemesis::Injection;
use crate::pods::{By, Owner, Pods};

pub struct Ready<'a> {
    context: Context<'a>,
    tracker: Rc<Tracker<'a>>,
    owner: &'a Owner,
    /// How many have to be ready, if not all.
    least: Option<u16>,
    /// When each look began, and the numbers of ready and wanted pods.
    looks: RefCell<Vec<(Micros, [usize; 2])>>,
    recovery: RefCell<Recovery>,
}

/// Its pods, and how many it should have. A workload that has been scaled to 0 does not count as ready.
async fn look(Context { cluster, namespace, .. }: Context<'_>, owner: &Owner, least: Option<u16>) -> Result<(Vec<Pod>, usize)> {
    let object = owner.get(cluster, namespace).await?;
    let wanted = object["spec"]["replicas"].as_u64().or_else(|| object["status"]["desiredNumberScheduled"].as_u64());
    let wanted = least.map(u64::from).or(wanted);
    let pods = Pods::all(By::Owner(owner.clone())).select(cluster, namespace).await?;
    Ok((pods, usize::try_from(wanted.unwrap_or(1))?.max(1)))
}

pub(super) async fn start<'a>(
    context: Context<'a>,
    tracker: Rc<Tracker<'a>>,
    check: &Check,
    owner: &'a Owner,
) -> Result<Ready<'a>> {
    let least = check.expect.pods;
    look(context, owner, least).await?;
    let steady = async || {
        let (pods, wanted) = look(context, owner, least).await?;
        let ready = pods.iter().filter(is_ready).count();
        ensure!(ready >= wanted, "{ready} of {wanted} pods are ready");
        Ok(pods)
    };
    let recovery = Recovery::new(&check.expect, time_to_recover(&retry(STEADY, steady).await?));
    Ok(Ready { context, tracker, owner, least, looks: RefCell::default(), recovery: recovery.into() })
}

impl Ready<'_> {
    fn judge(&self, clock: Clock, healed: Micros, is_between_faults: bool) -> Judgement {
        self.tracker.judge(&self.recovery.borrow(), clock, healed, is_between_faults, &self.owner.to_string())
    }
}

#[async_trait(?Send)]
impl Monitor for Ready<'_> {
    async fn observe(&self, clock: Clock) {
        let mut replicas = Replicas::default();
        loop {
            let at = clock.now();
            if let Ok((pods, wanted)) = look(self.context, self.owner, self.least).await {
                self.looks.borrow_mut().push((at, [pods.iter().filter(is_ready).count(), wanted]));
                match replicas.look(at, &pods, wanted, self.tracker.is_ready_except(&pods)) {
                    Some(trouble) => self.recovery.borrow_mut().failed(trouble),
                    None if self.tracker.is_stale(&pods) => {}
                    None => self.recovery.borrow_mut().succeeded(at),
                }
            }
            tokio::time::sleep(2 * POLL).await;
        }
    }

    fn recovery(&self, clock: Clock, healed: Micros, is_between_faults: bool) -> Judgement {
        self.judge(clock, healed, is_between_faults)
    }

    async fn finish(&self, clock: Clock, healed: Micros, _: &[Injection]) -> (Observed, Checked) {
        let looks = self.looks.take();
        let ready = looks.last().map_or(0, |(_, [ready, _])| *ready);
        let observed = Observed { cases: 1, trace: Trace::Ready(looks), ..Observed::default() };
        let what = format!("{} ready without a restart", counted(ready, "pod"));
        observed.with_recovery(Ok(()), self.judge(clock, healed, false).result, &what)
    }
}
