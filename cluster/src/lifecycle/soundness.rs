//! What `up` finds out about damage before it plans, and what it checks before it reports success.

use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};
use balsa_proto::scheduler::ExplainRequest;
use balsa_proto::scheduler::scheduler_client::SchedulerClient;
use balsa_rest::{Client, Error, Method, Tolerate as _};
use balsa_terminal::warning;
use futures::future::select_ok;
use serde_json::json;

use crate::connect::access::Access;
use crate::connect::failures::{self, Cause, Failure};
use crate::connect::health;
use crate::definition::layout::{Layout, number_of};
use crate::disk::folder::Content;
use crate::disk::stores::Examined;
use crate::docker::engine::{Engine, force_remove};
use crate::lifecycle::context::Run;
use crate::plan::Facts;
use crate::state::{Request, State};
use crate::support::runtime;

/// Stores with a quorum elect a leader well within this time.
const ELECTION: Duration = Duration::from_secs(10);
/// The time for a process that was started again to show that it still fails.
const PROBATION: Duration = Duration::from_secs(3);
/// The name of a Lease, of its missing owner, and of a missing pod, with which `up` tries the controllers and the scheduler.
const PROBE: &str = "balsa-probe";

/// Reads the stores' data, and adds the result to the facts.
pub fn examine(state: &State<'_>, facts: &mut Facts) -> Result<()> {
    let Content::Cluster(saved) = &mut facts.content else { return Ok(()) };
    let Examined { damaged, revisions } = state.call(Request::ExamineStores)?;
    saved.revisions = revisions;
    // After an interrupted first start, a store has yet to create its databases.
    if saved.is_founded() {
        saved.damaged.extend(damaged);
    }
    Ok(())
}

/// Adds the damage that processes have reported to the facts.
pub fn note_damage(facts: &mut Facts, failures: &[Failure]) {
    let Content::Cluster(saved) = &mut facts.content else { return };
    for failure in failures.iter().filter(|failure| failure.cause == Cause::DamagedData) {
        facts.is_history_damaged |= failure.service == "observer";
        saved.damaged.extend(number_of(&failure.service, "store").map(|number| (number, failure.last_error.clone())));
    }
}

/// See [`Facts::is_leaderless`]. The folders cannot tell this: a store with data may be a learner.
pub fn is_leaderless(layout: &Layout, failures: &[Failure]) -> Result<bool> {
    let may_come_back = |failure: &Failure| failure.state != failures::State::Missing && failure.cause != Cause::DamagedData;
    let stores = Vec::from_iter(failures.iter().filter(|failure| number_of(&failure.service, "store").is_some()));
    if stores.is_empty() || stores.into_iter().any(may_come_back) {
        return Ok(false);
    }
    let access = Access::open(layout)?;
    let runtime = runtime::new()?;
    let started = Instant::now();
    while started.elapsed() < ELECTION {
        let replies = runtime.block_on(health::stores(layout, &access, 1..=layout.stores));
        if replies.iter().any(health::Reply::leads) || replies.iter().all(|reply| reply.status.is_err()) {
            return Ok(false);
        }
        std::thread::sleep(Duration::from_millis(500));
    }
    Ok(true)
}

/// Resumes paused processes, and stops restart loops for a new start: the cause may be gone, and the engine waits up to a minute.
/// Removes disconnected containers, which get their aliases and ports back when they are created again.
pub fn reset(engine: &Engine, layout: &Layout, failures: &[Failure]) {
    for failure in failures {
        let name = layout.container(&failure.service);
        // What still fails is reported by the wait for it.
        let _best_effort = engine.block_on(async |api| match failure.state {
            failures::State::Paused => api.unpause_container(&name).await,
            failures::State::Restarting => api.stop_container(&name, None).await.map(drop),
            failures::State::Disconnected => force_remove(api, &name).await,
            failures::State::Missing | failures::State::Stopped => Ok(()),
        });
    }
}

/// Waits until every store and the observer answer, the controllers and a scheduler work, and no process fails.
pub fn await_sound(run: &Run<'_>, had_failures: bool, say: &dyn Fn(&str)) -> Result<()> {
    let Run { engine, layout, runtime, .. } = run;
    // A machine of several checks only its own processes.
    let machine = layout.machine.as_ref();
    let stores = machine.map_or_else(|| layout.store_numbers(), |own| Vec::from_iter(own.store_number()));
    let has_observer = !layout.no_observer && machine.is_none_or(|own| own.is_founder());
    if had_failures {
        std::thread::sleep(PROBATION);
    }
    let mut is_probe_created = false;
    run.wait(say, || {
        // A worker has no access.
        let replies = if stores.is_empty() {
            Vec::new()
        } else {
            runtime.block_on(health::stores(layout, run.access()?, stores.iter().copied()))
        };
        for reply in replies {
            if let Err(cause) = reply.status {
                return Ok(Some(format!("store{} ({cause:#})", reply.number)));
            }
        }
        if has_observer && let Err(cause) = runtime.block_on(run.access()?.channel(layout.observer_port())) {
            return Ok(Some(format!("the observer ({cause:#})")));
        }
        if machine.is_none()
            && let Err(cause) = runtime.block_on(leading_scheduler(layout, run.access()?))
        {
            return Ok(Some(format!("a scheduler ({cause:#})")));
        }
        if !layout.is_worker()
            && let Err(cause) = runtime.block_on(collected(&run.access()?.client(layout), &mut is_probe_created))
        {
            return Ok(Some(format!("the controllers ({cause:#})")));
        }
        Ok(failures::of(engine, layout)?.first().map(|failure| failure.service.clone()))
    })
}

/// Succeeds if a scheduler leads and can read pods: only that one says that a pod is unknown.
async fn leading_scheduler(layout: &Layout, access: &Access) -> Result<()> {
    let ask = async |port| {
        let request = ExplainRequest { namespace: "kube-system".to_owned(), pod: PROBE.to_owned() };
        if let Err(status) = SchedulerClient::new(access.channel(port).await?).explain(request).await {
            ensure!(status.code() == tonic::Code::NotFound, "{}", status.message());
        }
        Ok(())
    };
    let answers = layout.scheduler_ports().into_iter().map(|(_, port)| Box::pin(ask(port)));
    tokio::time::timeout(health::PATIENCE, select_ok(answers)).await.context("no leader answers")?.map(drop)
}

/// Succeeds once the garbage collector has deleted an object without an owner. A leader's own Lease would look sound for seconds
/// after it has stopped working. The object is a Lease too, because the controllers already depend on writing those.
async fn collected(api: &Client, is_created: &mut bool) -> Result<()> {
    match is_probe_left(api, is_created).await {
        Ok(is_left) => ensure!(!is_left, "they have not deleted the Lease kube-system/{PROBE}"),
        // The user's quota, policy or webhook says nothing about the controllers.
        Err(error @ Error::Status { code: 400 | 403 | 422 | 500, .. }) => warning!("the controllers were not checked: {error}"),
        Err(error) => return Err(error.into()),
    }
    Ok(())
}

async fn is_probe_left(api: &Client, is_created: &mut bool) -> Result<bool, Error> {
    if !*is_created {
        let owner = json!({"apiVersion": "v1", "kind": "ConfigMap", "name": PROBE, "uid": PROBE});
        let metadata = json!({"name": PROBE, "ownerReferences": [owner]});
        let lease = json!({"apiVersion": "coordination.k8s.io/v1", "kind": "Lease", "metadata": metadata});
        api.create("kube-system", &lease).await.tolerate(&[409])?;
        *is_created = true;
    }
    // Unlike a read, this also shows whether admission lets the controllers delete it.
    let path = format!("/apis/coordination.k8s.io/v1/namespaces/kube-system/leases/{PROBE}");
    let dry_run = balsa_rest::Request::new(Method::DELETE, path, json!({"dryRun": ["All"]}));
    Ok(api.send(dry_run).await?.success().tolerate(&[404])?.is_some())
}
