//! Active faults, as `up`, `down` and `snapshot` see them: each is held by an injector's container, which heals it at SIGTERM.

use anyhow::Result;
use bollard::query_parameters::{ListContainersOptionsBuilder, StopContainerOptionsBuilder};
use futures::future::try_join_all;

use super::summary::{POD_CLUSTER, label};
use crate::definition::layout::Layout;
use crate::docker::engine::{Engine, by_label, ignore_missing};

/// The label of injectors' containers, and its value.
pub const INJECTOR: (&str, &str) = ("balsa.injector", "true");
/// How long an injector gets to heal its fault before it is killed.
const HEALING_SECONDS: i32 = 20;

/// The identifiers of the running injectors.
fn injectors(engine: &Engine, layout: &Layout) -> Result<Vec<String>> {
    let running = ListContainersOptionsBuilder::default().filters(&by_label(POD_CLUSTER, &layout.cluster)).build();
    let all = engine.call("cannot list the faults", async |api| api.list_containers(Some(running)).await)?;
    Ok(all.into_iter().filter(|found| label(found, INJECTOR.0) == INJECTOR.1).filter_map(|found| found.id).collect())
}

/// Before the cluster stops: a paused process would not exit, and a drained node or a full volume would stay so in the data.
pub fn heal(engine: &Engine, layout: &Layout) -> Result<()> {
    let injectors = injectors(engine, layout)?;
    if !injectors.is_empty() {
        balsa_terminal::say!("healing the active faults");
    }
    let options = || Some(StopContainerOptionsBuilder::default().t(HEALING_SECONDS).build());
    engine.call("cannot heal the faults", async |api| {
        try_join_all(injectors.iter().map(async |id| ignore_missing(api.stop_container(id, options()).await.map(drop))))
            .await
            .map(drop)
    })
}

/// Names the `consequence` for this command if a fault is active.
pub fn warn(engine: &Engine, layout: &Layout, consequence: &str) -> Result<()> {
    if !injectors(engine, layout)?.is_empty() {
        balsa_terminal::warning!("a fault is active, so {consequence}; `{}` ends it", layout.hint("fault heal"));
    }
    Ok(())
}
