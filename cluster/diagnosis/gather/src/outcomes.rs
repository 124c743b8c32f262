//! Fetches what became of a pod's calls. They come as a part of its log, and so need the same right.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use balsa_explain::facts::{Fact, Facts, Report};
use tokio::sync::Mutex;

use crate::Sources;

/// Pods that one diagnosis asks about.
const PODS: usize = 300;
/// Shorter than the pause after which failures count as ended.
const KEPT: Duration = Duration::from_secs(10);

/// By the path that they were read from.
pub(crate) type Kept = Mutex<BTreeMap<String, (Instant, Report)>>;

impl Sources<'_> {
    pub(crate) async fn outcomes(&self, facts: &Facts, namespace: &str, name: &str) -> Fact {
        let pod = facts.get("Pod", namespace, name);
        if pod.is_some_and(|pod| pod.json()["spec"]["hostNetwork"] == true) {
            return Fact::Unavailable("a pod has no network of its own".to_owned());
        }
        self.outcome_count.update(|count| count + 1);
        if self.outcome_count.get() > PODS {
            return Fact::Unavailable(format!("only those of {PODS} pods are read; ask about one namespace or object"));
        }
        let node = pod.map_or("the node", |pod| pod.node_name());
        // An earlier API server ignores `outcomes`, and would send the whole log.
        let path = format!("/api/v1/namespaces/{namespace}/pods/{name}/log?outcomes=true&tailLines=0");
        let kept = &self.ready_logs.1;
        kept.lock().await.retain(|_, (read, _)| read.elapsed() < KEPT);
        if let Some((_, report)) = kept.lock().await.get(&path) {
            return Fact::Outcomes(report.clone());
        }
        match self.ask_node(node, &path).await {
            Ok(answer) if matches!(answer.code, 401 | 403) => Fact::Failed("they need the right to read logs".to_owned()),
            // The pod has just been deleted.
            Ok(answer) if answer.code == 404 => Fact::Outcomes(Default::default()),
            Ok(answer) => match answer.json::<Report>() {
                Ok(report) => {
                    kept.lock().await.insert(path, (Instant::now(), report.clone()));
                    Fact::Outcomes(report)
                }
                Err(_) => Fact::Unavailable(format!("{node} does not report them")),
            },
            Err(reason) => self.without_node(reason),
        }
    }
}
