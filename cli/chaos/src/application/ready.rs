//! `ready`: a workload has all its pods ready again within a time after the last fault.

use std::cell::RefCell;
use std::time::Duration;

use anyhow::{Result, ensure};
use async_trait::async_trait;
use balsa_api::pod::is_ready;
use balsa_checks::counted;
use balsa_checks::record::{Micros, SECOND};
use balsa_checks::{Checked, Operation, Problem, seconds};

use super::{Context, Monitor, Observed, POLL, STEADY, Trace, await_recovery};
use crate::clock::Clock;
use crate::cluster::retry;
use crate::experiment::check::Check;
use crate::nemesis::Injection;
use crate::pods::{By, Owner, Pods};
use crate::values::micros;

/// When a look began, and the numbers of ready and wanted pods.
type Look = (Micros, [usize; 2]);

pub struct Ready<'a> {
    context: Context<'a>,
    owner: &'a Owner,
    within: Micros,
    looks: RefCell<Vec<Look>>,
    /// The pods that were not ready at the last look.
    unready: RefCell<Vec<String>>,
}

fn is_whole((_, [ready, wanted]): &Look) -> bool {
    ready >= wanted
}

pub(super) async fn start<'a>(context: Context<'a>, check: &Check, owner: &'a Owner) -> Result<Ready<'a>> {
    let within = micros(check.expect.within.map_or(Duration::from_secs(60), |span| span.0));
    let monitor = Ready { context, owner, within, looks: RefCell::default(), unready: RefCell::default() };
    monitor.look().await?;
    let steady = async || {
        let [ready, wanted] = monitor.look().await?;
        ensure!(ready >= wanted && wanted > 0, "{ready} of {wanted} pods are ready");
        Ok(())
    };
    retry(STEADY, steady).await?;
    Ok(monitor)
}

impl Ready<'_> {
    async fn look(&self) -> Result<[usize; 2]> {
        let Context { cluster, namespace, .. } = self.context;
        let object = self.owner.get(cluster, namespace).await?;
        let wanted = object["spec"]["replicas"].as_u64().or_else(|| object["status"]["desiredNumberScheduled"].as_u64());
        let pods = Pods::all(By::Owner(self.owner.clone())).select(cluster, namespace).await?;
        let unready = pods.iter().filter(|pod| !is_ready(pod)).flat_map(|pod| &pod.metadata.name);
        *self.unready.borrow_mut() = unready.map(|name| format!("{namespace}/{name}")).collect();
        Ok([pods.iter().filter(is_ready).count(), usize::try_from(wanted.unwrap_or(1))?])
    }
}

/// The sentence and the verdict. Pure.
fn judge(looks: &[Look], healed: Micros, within: Micros, lane: &str) -> (String, Checked) {
    let after = |at: Micros| seconds(at.saturating_sub(healed));
    let bad = looks.iter().rposition(|look| !is_whole(look));
    let whole = looks.get(bad.map_or(0, |bad| bad + 1)..).unwrap_or_default();
    if let Some((at, [ready, wanted])) = bad.map(|bad| looks[bad]).filter(|(at, _)| *at > healed + within) {
        let text = format!("{ready} of {wanted} pods were ready {} after the last fault", after(at));
        let operations = [
            Operation::at(healed, "chaos", "the last fault ends"),
            Operation::at(at, lane, format!("{ready} of {wanted} ready")),
        ];
        return (text.clone(), Err(Problem::violated(format!("{text}, and the limit is {}", seconds(within)), operations)));
    }
    match whole.iter().find(|(at, _)| *at >= healed) {
        Some((at, [ready, _])) if *at <= healed + within => {
            (format!("{} ready {} after the last fault", counted(ready, "pod"), after(*at)), Ok(()))
        }
        _ => (
            String::new(),
            Err(Problem::Undecided(format!(
                "the API did not tell whether it was ready {} after the last fault",
                seconds(within)
            ))),
        ),
    }
}

#[async_trait(?Send)]
impl Monitor for Ready<'_> {
    async fn observe(&self, clock: Clock) {
        loop {
            let began = clock.now();
            let look = self.look().await.ok();
            self.looks.borrow_mut().extend(look.map(|counts| (began, counts)));
            tokio::time::sleep(2 * POLL).await;
        }
    }

    async fn recover(&self, clock: Clock, healed: Micros) {
        let is_decided =
            || self.looks.borrow().last().is_some_and(|look| look.0 > healed + if is_whole(look) { 0 } else { self.within });
        await_recovery(clock, healed, self.within + 5 * SECOND, is_decided).await;
    }

    async fn finish(&self, _: Clock, healed: Micros, _: &[Injection]) -> (Observed, Checked) {
        let looks = self.looks.take();
        let (measured, mut checked) = judge(&looks, healed, self.within, &self.owner.to_string());
        if let Err(Problem::Violated(example)) = &mut checked {
            example.pods = self.unready.take().into_iter().take(3).collect();
        }
        (Observed { measured, cases: 1, trace: Trace::Ready(looks), ..Observed::default() }, checked)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_look_beyond_the_limit_fails_and_only_one_within_it_passes() {
        let verdict = |looks: &[(Micros, usize)]| {
            let looks: Vec<Look> = looks.iter().map(|(at, ready)| (*at, [*ready, 2])).collect();
            judge(&looks, 10, 5, "").1.map_err(|problem| matches!(problem, Problem::Violated(_)))
        };
        assert_eq!(verdict(&[(9, 2), (11, 1), (15, 2)]), Ok(()));
        assert_eq!(verdict(&[(11, 2), (16, 1), (17, 2)]), Err(true));
        assert_eq!([verdict(&[(14, 1), (16, 2)]), verdict(&[(9, 2)])], [Err(false); 2]);
    }
}
