//! Reads the answers that bollard's types refuse. Pure.
//!
//! Those types know only the words of one version of Docker. Other words for a state are translated, and any other value that
//! does not fit is read as if the engine had left it out.

use bollard::errors::Error;
use serde::de::DeserializeOwned;
use serde_json::Value;
use serde_path_to_error::Segment;

/// Podman's states of a container, and Docker's for the same.
const STATES: [(&str, &str); 2] = [("configured", "created"), ("initialized", "created")];

/// bollard reads Podman's `stopped`, but callers know only Docker's word for it.
pub fn translate_stopped<S: PartialEq>(state: &mut Option<S>, stopped: S, exited: S) {
    if *state == Some(stopped) {
        *state = Some(exited);
    }
}

/// A second attempt at an answer that could not be read. Other results stay as they are.
pub fn read_again<T: DeserializeOwned>(result: Result<T, Error>) -> Result<T, Error> {
    match &result {
        Err(Error::JsonDataError { contents, .. }) => read(contents).map_or(result, Ok),
        _ => result,
    }
}

fn read<T: DeserializeOwned>(text: &str) -> Option<T> {
    let mut answer: Value = serde_json::from_str(text).ok()?;
    loop {
        let error = match serde_path_to_error::deserialize(&answer) {
            Ok(read) => return Some(read),
            Err(error) => error,
        };
        let path = Vec::from_iter(error.path().iter());
        let refused = value_at(&answer, &path)?.clone();
        // A whole object is not dropped: a list without one of its containers would be a wrong answer.
        if refused.is_object() || !replace(&mut answer, &path, &refused) {
            return None;
        }
    }
}

fn value_at<'v>(answer: &'v Value, path: &[&Segment]) -> Option<&'v Value> {
    path.iter().try_fold(answer, |value, segment| match segment {
        Segment::Seq { index } => value.get(index),
        Segment::Map { key } => value.get(key),
        Segment::Enum { .. } | Segment::Unknown => None,
    })
}

/// Translates or removes the value at this path, in all entries of a list at once. Returns whether anything changed.
fn replace(value: &mut Value, path: &[&Segment], refused: &Value) -> bool {
    match (value, path) {
        (Value::Object(fields), [Segment::Map { key }]) if fields.get(key) == Some(refused) => {
            match STATES.iter().find(|(other, _)| refused == other) {
                Some((_, known)) => fields.insert(key.clone(), Value::from(*known)),
                // Some optional fields have to be there, and others may not be null.
                None if refused.is_null() => fields.remove(key),
                None => fields.insert(key.clone(), Value::Null),
            };
            true
        }
        (Value::Object(fields), [Segment::Map { key }, rest @ ..]) => {
            fields.get_mut(key).is_some_and(|field| replace(field, rest, refused))
        }
        (Value::Array(entries), [Segment::Seq { .. }, rest @ ..]) => {
            let mut has_changed = false;
            for entry in entries {
                has_changed |= replace(entry, rest, refused);
            }
            has_changed
        }
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use bollard::models::{ContainerInspectResponse, ContainerSummary, ContainerSummaryStateEnum, SystemInfo, Volume};
    use serde_json::json;

    use super::*;

    #[test]
    fn other_words_for_a_state_are_translated_and_unknown_ones_left_out() {
        let listed =
            ["stopped", "running", "initialized", "hibernating", "stopped"].map(|state| json!({"Id": "a", "State": state}));
        let mut listed: Vec<ContainerSummary> = read(&json!(listed).to_string()).unwrap();
        for found in &mut listed {
            translate_stopped(&mut found.state, ContainerSummaryStateEnum::STOPPED, ContainerSummaryStateEnum::EXITED);
        }
        let states = Vec::from_iter(listed.iter().map(|found| found.state.map(|state| state.to_string()).unwrap_or_default()));
        assert_eq!(states, ["exited", "running", "created", "", "exited"]);
    }

    #[test]
    fn an_unknown_word_costs_only_its_field() {
        let container = json!({
            "Id": "a",
            "State": {"Status": "configured", "ExitCode": 3, "Health": {"Status": "stopped"}},
            "Config": {"Labels": {"Status": "stopped"}, "StopSignal": 15},
            "HostConfig": {"CgroupnsMode": "shared", "RestartPolicy": {"Name": "never"}, "Mounts": [{"Type": "glob", "Target": "/a"}]},
        });
        let found: ContainerInspectResponse = read(&container.to_string()).unwrap();
        let kept = json!({
            "Id": "a",
            "State": {"Status": "created", "ExitCode": 3, "Health": {}},
            "Config": {"Labels": {"Status": "stopped"}},
            "HostConfig": {"RestartPolicy": {}, "Mounts": [{"Target": "/a"}]},
        });
        assert_eq!(json!(found), kept);
        let info: SystemInfo = read(r#"{"CgroupDriver": "other", "CgroupVersion": "3", "NCPU": 2}"#).unwrap();
        assert_eq!(json!(info), json!({"NCPU": 2}));
        let volume = json!({"Name": "a", "Driver": "local", "Mountpoint": "/a", "Labels": {}, "Options": {}, "Scope": "pod"});
        assert_eq!(read::<Volume>(&volume.to_string()).unwrap().name, "a");
    }

    #[test]
    fn what_is_not_an_answer_stays_an_error() {
        for text in ["<html>", "7", "{}", "[7]", r#"[{"Id": "a"}"#] {
            assert_eq!(read::<Vec<ContainerSummary>>(text), None, "{text}");
        }
        assert_eq!(read::<Vec<Volume>>(r#"[{"Name": 7}]"#), None);
    }
}
