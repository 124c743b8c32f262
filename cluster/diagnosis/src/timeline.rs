//! The versions and steps of the newest object with a name, picked from the history of that name.

use std::collections::HashMap;

use balsa_api::cursor::text;
use balsa_proto::observer::{Step, Verb};
use balsa_proto::steps::Stage;
use serde_json::Value;

use crate::content::Content;

/// One write to an object's key, as the observer recorded it.
#[derive(Debug, Clone)]
pub struct Recorded {
    pub revision: i64,
    /// When the observer received it: Unix time in milliseconds.
    pub at_ms: i64,
    /// `None` for a deletion.
    pub object: Option<Value>,
}

/// The object from a revision on.
#[derive(Debug, Clone)]
pub struct Version {
    pub revision: i64,
    /// When clients could first see it.
    pub at_us: i64,
    /// Who wrote it; empty if that is not recorded.
    pub user: String,
    pub object: Content,
}

/// One object from its creation to now, or to its deletion. Times are Unix times in microseconds.
#[derive(Debug, Clone, Default)]
pub struct Timeline {
    /// The oldest first; empty if the creation was refused.
    pub versions: Vec<Version>,
    pub deleted_us: Option<i64>,
    /// In the order in which they began.
    pub steps: Vec<Step>,
    /// When the creation was requested.
    pub began_us: i64,
}

pub fn end(step: &Step) -> i64 {
    step.began_us + step.took_us
}

impl Timeline {
    /// `None` if nothing is recorded under the name.
    pub fn newest(history: Vec<Recorded>, steps: Vec<Step>) -> Option<Self> {
        let mut timeline = Self::default();
        let writes: HashMap<(i64, &str), &Step> =
            steps.iter().rev().map(|step| ((step.wrote, step.stage.as_str()), step)).collect();
        for recorded in history {
            let wrote = |stage: Stage| writes.get(&(recorded.revision, stage.name())).copied();
            // When its write was acknowledged, else when the observer received it.
            let at_us = wrote(Stage::Request).or_else(|| wrote(Stage::Commit)).map_or(recorded.at_ms * 1000, end);
            let user = wrote(Stage::Request).map(|request| request.user.clone()).unwrap_or_default();
            let Some(object) = recorded.object else {
                timeline.deleted_us = Some(at_us);
                continue;
            };
            if timeline.deleted_us.is_some() || timeline.uid() != text(&object, "metadata.uid") {
                timeline = Self::default();
            }
            let kind = text(&object, "kind").to_owned();
            timeline.versions.push(Version { revision: recorded.revision, at_us, user, object: Content::new(&kind, object) });
        }
        // A request that was refused after the deletion is the latest news about the name.
        let is_refusal = |step: &&Step| {
            step.stage() == Stage::Request && step.failed && timeline.deleted_us.is_some_and(|deleted| step.began_us > deleted)
        };
        if let Some(refusal) = steps.iter().rev().find(is_refusal) {
            return Some(Self { began_us: refusal.began_us, steps: vec![refusal.clone()], ..Self::default() });
        }
        let first = timeline.versions.first();
        let creation = steps.iter().filter(|step| first.is_some_and(|first| step.wrote == first.revision));
        let began = creation.map(|step| step.began_us).min().or_else(|| first.map(|first| first.at_us));
        let began_us = began.or_else(|| steps.first().map(|step| step.began_us))?;
        let has_revision = |revision| timeline.versions.binary_search_by_key(&revision, |version| version.revision).is_ok();
        let is_own = |step: &Step| match step.uid.as_str() {
            "" if step.wrote > 0 => has_revision(step.wrote) || step.began_us >= began_us && step.stage() != Stage::Commit,
            "" => step.began_us >= began_us,
            uid => uid == timeline.uid(),
        };
        let steps = steps.into_iter().filter(is_own).collect();
        Some(Self { steps, began_us, ..timeline })
    }

    /// The newest version; an empty one if the object was never created.
    pub fn object(&self) -> &Content {
        static NONE: std::sync::OnceLock<Content> = std::sync::OnceLock::new();
        self.versions.last().map_or_else(|| NONE.get_or_init(Content::default), |version| &version.object)
    }

    /// Read without decoding, because it is compared for every version.
    pub fn uid(&self) -> &str {
        text(self.object().json(), "metadata.uid")
    }

    /// When the predicate last became true; `None` if it is false for the newest version.
    pub fn since(&self, predicate: impl Fn(&Content) -> bool) -> Option<i64> {
        let last_other = self.versions.iter().rposition(|version| !predicate(&version.object));
        self.versions.get(last_other.map_or(0, |index| index + 1)).map(|version| version.at_us)
    }

    /// When the predicate was first true.
    pub fn first(&self, predicate: impl Fn(&Content) -> bool) -> Option<i64> {
        self.versions.iter().find(|version| predicate(&version.object)).map(|version| version.at_us)
    }

    /// The request that deleted the object. Later ones only finish that.
    pub fn deletion(&self) -> Option<&Step> {
        self.steps.iter().find(|step| step.is_request(Verb::MarkDeleted) || step.is_request(Verb::Delete))
    }

    /// The steps of one stage, the oldest first.
    pub fn steps_of(&self, stage: Stage) -> impl DoubleEndedIterator<Item = &Step> {
        self.steps.iter().filter(move |step| step.stage() == stage)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn step(stage: Stage, uid: &str, began_us: i64, wrote: i64) -> Step {
        Step { uid: uid.to_owned(), began_us, took_us: 10, wrote, ..Step::new(stage) }
    }

    #[test]
    fn the_newest_object_of_a_name_has_its_own_steps() {
        let version = |revision, at_ms, uid: Option<&str>| Recorded {
            revision,
            at_ms,
            object: uid.map(|uid| json!({"metadata": {"uid": uid}})),
        };
        let steps = vec![
            step(Stage::Commit, "", 500, 5),
            step(Stage::Event, "a", 1500, 0),
            step(Stage::Write, "", 4000, 9),
            step(Stage::Commit, "", 4100, 9),
            step(Stage::Event, "a", 4200, 0),
            step(Stage::Event, "b", 4300, 0),
            step(Stage::Write, "", 4400, 0),
        ];
        let timeline = Timeline::newest(vec![version(5, 1, Some("a")), version(7, 3, None), version(9, 5, Some("b"))], steps)
            .expect("recorded");
        assert_eq!((timeline.uid(), timeline.began_us, timeline.deleted_us), ("b", 4000, None));
        let own: Vec<i64> = timeline.steps.iter().map(|step| step.began_us).collect();
        assert_eq!(own, [4000, 4100, 4300, 4400]);
        assert_eq!(timeline.versions[0].at_us, 4110, "the end of the commit");
    }

    #[test]
    fn a_refused_object_has_no_versions() {
        let refused = Step { failed: true, ..step(Stage::Request, "", 100, 0) };
        let timeline = Timeline::newest(Vec::new(), vec![refused]).expect("recorded");
        assert!(timeline.versions.is_empty() && timeline.steps.len() == 1 && timeline.object().json().is_null());
        assert!(Timeline::newest(Vec::new(), Vec::new()).is_none());
    }
}
