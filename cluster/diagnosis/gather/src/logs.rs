//! Fetches the ends of logs. Most containers are ready, so the reading of their logs is limited in number and in frequency.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use balsa_explain::facts::{Fact, Facts, Need};
use balsa_explain::log::{Log, MAX_BYTES, MAX_LINES};
use jiff::Timestamp;
use tokio::sync::Mutex;

use crate::Sources;

/// Logs of ready containers that one diagnosis reads, and the lines of each.
const READY_LOGS: usize = 300;
const READY_LINES: usize = 200;
/// How long such a log is kept: at least so long, and so long for each one that is kept.
const KEPT: Duration = Duration::from_secs(10);
const KEPT_EACH: Duration = Duration::from_millis(200);

/// The logs of ready containers, and the pods' outcomes, for a caller that repeats its diagnosis.
#[derive(Default)]
pub struct ReadyLogs(Mutex<BTreeMap<Need, (Instant, Arc<Log>)>>, pub(crate) crate::outcomes::Kept);

impl ReadyLogs {
    async fn get(&self, need: &Need) -> Option<Arc<Log>> {
        let mut all = self.0.lock().await;
        let kept = KEPT.max(KEPT_EACH * all.len().min(READY_LOGS) as u32);
        all.retain(|_, (read, _)| read.elapsed() < kept);
        all.get(need).map(|(_, log)| log.clone())
    }
}

impl Sources<'_> {
    pub(crate) async fn log(&self, facts: &Facts, need: &Need) -> Fact {
        match need {
            Need::Log { namespace, pod, container, previous } => {
                self.tail(facts, namespace, pod, &format!("container={container}&previous={previous}"), MAX_LINES).await
            }
            Need::ReadyLog { namespace, pod, container, .. } if self.ready_log_count.get() < READY_LOGS => {
                self.ready_log_count.update(|count| count + 1);
                if let Some(log) = self.ready_logs.get(need).await {
                    return Fact::Log(log);
                }
                let fact = self.tail(facts, namespace, pod, &format!("container={container}"), READY_LINES).await;
                if let Fact::Log(log) = &fact {
                    self.ready_logs.0.lock().await.insert(need.clone(), (Instant::now(), log.clone()));
                }
                fact
            }
            _ => Fact::Unavailable(format!(
                "only those of {READY_LOGS} ready containers are read; ask about one namespace or object"
            )),
        }
    }

    async fn tail(&self, facts: &Facts, namespace: &str, pod: &str, query: &str, mut lines: usize) -> Fact {
        let node = facts.get("Pod", namespace, pod).map_or("the node", |pod| pod.node_name());
        let path = format!("/api/v1/namespaces/{namespace}/pods/{pod}/log?{query}&timestamps=true&limitBytes={MAX_BYTES}");
        loop {
            match self.ask_node(node, &format!("{path}&tailLines={lines}")).await {
                Ok(answer) if matches!(answer.code, 401 | 403) => return Fact::Failed("they may not be read".to_owned()),
                // The container has no log yet, or none any more.
                Ok(answer) if answer.code != 200 => return Fact::Log(Arc::default()),
                // limitBytes cuts off the newest lines.
                Ok(answer) if answer.text().len() >= MAX_BYTES && lines > 1 => lines = lines.div_ceil(20),
                Ok(answer) => return Fact::Log(Arc::new(Log::new(&answer.text(), Timestamp::now().as_microsecond()))),
                Err(reason) => return self.without_node(reason),
            }
        }
    }
}
