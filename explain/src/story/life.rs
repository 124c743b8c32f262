//! The last life of an object: its versions and the steps that processes took for it, out of what the observer has recorded. Pure.

use balsa_apiserver::storage::envelope;
use balsa_proto::observer::{HistoryResponse, Step};
use serde_json::Value;

use crate::why::text;

/// The object as it was from a revision on.
#[derive(Debug, Clone)]
pub struct Seen {
    /// The revision.
    pub revision: i64,
    /// When it was written: Unix time in microseconds.
    pub at_us: i64,
    /// The object.
    pub object: Value,
}

/// One object, from its creation to now or to its end. Times are Unix times in microseconds.
#[derive(Debug, Clone, Default)]
pub struct Life {
    /// The oldest first; none where it was refused and never came to be.
    pub versions: Vec<Seen>,
    /// When it went.
    pub gone_us: Option<i64>,
    /// In the order in which they began.
    pub steps: Vec<Step>,
    /// When its creation was asked for.
    pub began_us: i64,
}

/// When a step was over.
pub fn end(step: &Step) -> i64 {
    step.began_us + step.took_us
}

/// When clients could see a revision: when its write was acknowledged, else when the observer received it.
fn written(steps: &[Step], revision: i64, heard_ms: i64) -> i64 {
    let wrote = |stage: &str| steps.iter().find(|step| step.wrote == revision && step.stage == stage).map(end);
    wrote("request").or_else(|| wrote("commit")).unwrap_or(heard_ms * 1000)
}

impl Life {
    /// The newest object of its name. `None`: nothing was recorded of any.
    pub fn last(history: &HistoryResponse) -> Option<Self> {
        let mut life = Self::default();
        for version in &history.versions {
            let at_us = written(&history.steps, version.revision, version.at_ms);
            if version.value.is_empty() {
                life.gone_us = Some(at_us);
                continue;
            }
            let Ok(object) = envelope::decode(version.value.clone(), version.revision.unsigned_abs()) else { continue };
            let is_another =
                life.versions.last().is_some_and(|last| text(&last.object, "/metadata/uid") != text(&object, "/metadata/uid"));
            if is_another || life.gone_us.is_some() {
                life = Self::default();
            }
            life.versions.push(Seen { revision: version.revision, at_us, object });
        }
        let uid = life.uid().to_owned();
        // A refusal after the end is what happened last.
        let refused =
            |step: &&Step| step.stage == "request" && step.failed && life.gone_us.is_some_and(|gone| step.began_us > gone);
        if let Some(refusal) = history.steps.iter().rev().find(refused) {
            let steps = vec![refusal.clone()];
            return Some(Self { began_us: refusal.began_us, steps, ..Self::default() });
        }
        let revisions: Vec<i64> = life.versions.iter().map(|version| version.revision).collect();
        let first = revisions.first().copied().unwrap_or(i64::MAX);
        let is_creation = |step: &&Step| step.wrote == first;
        let began = history.steps.iter().filter(is_creation).map(|step| step.began_us).min();
        let began_us = began.or_else(|| life.versions.first().map(|version| version.at_us));
        let began_us = began_us.or_else(|| history.steps.first().map(|step| step.began_us))?;
        let is_own = |step: &&Step| match step.uid.as_str() {
            "" if step.wrote > 0 => revisions.contains(&step.wrote) || step.began_us >= began_us && step.stage != "commit",
            "" => step.began_us >= began_us,
            own => own == uid,
        };
        life.steps = history.steps.iter().filter(is_own).cloned().collect();
        life.began_us = began_us;
        Some(life)
    }

    /// The newest state; null where there never was one.
    pub fn object(&self) -> &Value {
        self.versions.last().map_or(&Value::Null, |version| &version.object)
    }

    /// Its metadata.uid.
    pub fn uid(&self) -> &str {
        text(self.object(), "/metadata/uid")
    }

    /// When a condition became true and stayed so until now, or when it was true first.
    pub fn since(&self, is_so: impl Fn(&Value) -> bool) -> Option<i64> {
        let last_other = self.versions.iter().rposition(|version| !is_so(&version.object));
        self.versions.get(last_other.map_or(0, |index| index + 1)).map(|version| version.at_us)
    }

    /// When it was so first.
    pub fn first(&self, is_so: impl Fn(&Value) -> bool) -> Option<i64> {
        self.versions.iter().find(|version| is_so(&version.object)).map(|version| version.at_us)
    }
}

/// Status of a condition: `True`, `False`, `Unknown`; empty where it is not there.
pub fn condition<'v>(object: &'v Value, kind: &str) -> &'v str {
    conditions(object).find(|one| one["type"] == kind).map_or("", |one| text(one, "/status"))
}

/// All conditions.
pub fn conditions(object: &Value) -> impl Iterator<Item = &Value> {
    object.pointer("/status/conditions").and_then(Value::as_array).into_iter().flatten()
}

#[cfg(test)]
pub mod tests {
    use balsa_proto::observer::Version;
    use serde_json::json;

    use super::*;

    /// A version as the store has it.
    pub fn version(revision: i64, at_ms: i64, object: &Value) -> Version {
        Version { revision, at_ms, value: envelope::encode("", "v1", "Pod", "default", "web", object) }
    }

    fn step(stage: &str, uid: &str, began_us: i64, wrote: i64) -> Step {
        Step { stage: stage.to_owned(), uid: uid.to_owned(), began_us, took_us: 10, wrote, ..Step::default() }
    }

    #[test]
    fn the_last_object_of_a_name_has_its_own_steps() {
        let pod = |uid: &str| json!({"metadata": {"uid": uid}});
        let history = HistoryResponse {
            versions: vec![
                version(5, 1, &pod("a")),
                Version { revision: 7, at_ms: 3, value: Default::default() },
                version(9, 5, &pod("b")),
            ],
            steps: vec![
                step("commit", "", 500, 5),
                step("event", "a", 1500, 0),
                step("write", "", 4000, 9),
                step("commit", "", 4100, 9),
                step("event", "a", 4200, 0),
                step("event", "b", 4300, 0),
                step("write", "", 4400, 0),
            ],
            ..HistoryResponse::default()
        };
        let life = Life::last(&history).expect("a life");
        assert_eq!((life.uid(), life.began_us, life.gone_us), ("b", 4000, None));
        let own: Vec<i64> = life.steps.iter().map(|step| step.began_us).collect();
        assert_eq!(own, [4000, 4100, 4300, 4400]);
        assert_eq!(life.versions[0].at_us, 4110, "the store knows when it committed");
    }

    #[test]
    fn what_was_refused_has_no_versions() {
        let refused = Step { failed: true, ..step("request", "", 100, 0) };
        let history = HistoryResponse { steps: vec![refused], ..HistoryResponse::default() };
        let life = Life::last(&history).expect("a life");
        assert!(life.versions.is_empty() && life.steps.len() == 1 && life.object().is_null());
        assert!(Life::last(&HistoryResponse::default()).is_none());
    }
}
