//! Builds the shell lines of `Finding::command`. A builder returns `None` where the line would change nothing, or is not safe.

use balsa_api::volume_matching::SELECTED_NODE;
use serde_json::{Value, json};

use super::{change, pods, state};
use crate::content::Content;
use crate::facts::Facts;
use crate::object::Object;

/// Follows a patch, and prints the patched object without storing it.
const PRINT: &str = "--dry-run=client -o json";
/// The end of a line that deletes an object and creates it again.
const REPLACE: &str = "kubectl replace --force -f -";

/// One word for `sh`.
pub fn quote(word: &str) -> String {
    let is_plain = !word.is_empty() && word.chars().all(|c| c.is_ascii_alphanumeric() || "-_./:=,@".contains(c));
    if is_plain { word.to_owned() } else { format!("'{}'", word.replace('\'', r"'\''")) }
}

/// JSON as one word of printable ASCII, which a terminal shows unchanged.
fn quote_json(value: &Value) -> String {
    let escape = |unit: u16| match u8::try_from(unit) {
        Ok(byte @ b' '..=b'~') => char::from(byte).to_string(),
        _ => format!("\\u{unit:04x}"),
    };
    quote(&value.to_string().encode_utf16().map(escape).collect::<String>())
}

/// `kubectl VERB KIND NAME -n NAMESPACE WORDS`
pub fn kubectl(verb: &str, object: &Object, words: &[&str]) -> String {
    let kind = if object.resource.is_custom { object.resource.qualified() } else { object.resource.singular.clone() };
    let mut all = vec![kind.as_str(), object.name()];
    if object.resource.is_namespaced {
        all.extend(["-n", object.namespace()]);
    }
    all.extend(words);
    format!("kubectl {verb} {}", Vec::from_iter(all.into_iter().map(quote)).join(" "))
}

/// Each line runs if the one before it has succeeded.
pub fn chain(first: String, rest: impl IntoIterator<Item = String>) -> String {
    rest.into_iter().fold(first, |line, next| format!("{line} && {next}"))
}

/// [`chain`] for any number of lines.
pub fn all(lines: impl IntoIterator<Item = String>) -> Option<String> {
    let mut lines = lines.into_iter();
    Some(chain(lines.next()?, lines))
}

pub fn create(manifest: &Value) -> String {
    format!("printf %s {} | kubectl create -f -", quote_json(manifest))
}

/// Creates an object in a namespace from a version of it, without what the cluster had filled in.
pub fn create_from(object: &Object, namespace: &str) -> String {
    let mut manifest = object.json().clone();
    let version = format!("{}/{}", object.resource.group, object.resource.version);
    let old = manifest["metadata"].take();
    let namespace = object.resource.is_namespaced.then_some(namespace);
    let metadata =
        json!({"name": old["name"], "namespace": namespace, "labels": old["labels"], "annotations": old["annotations"]});
    let head = json!({"apiVersion": version.trim_start_matches('/'), "kind": object.resource.kind, "metadata": metadata, "status": null});
    json_patch::merge(&mut manifest, &head);
    remove(&mut manifest, "/metadata/annotations", "kubectl.kubernetes.io/last-applied-configuration");
    // A Service keeps its address, because running pods have it in their environment.
    create(&manifest)
}

/// Removes a key from the map at a JSON pointer, if both exist.
pub fn remove(value: &mut Value, pointer: &str, key: &str) {
    if let Some(Value::Object(map)) = value.pointer_mut(pointer) {
        map.remove(key);
    }
}

/// The items of the list at a JSON pointer.
pub fn items<'v>(value: &'v mut Value, pointer: &str) -> &'v mut [Value] {
    value.pointer_mut(pointer).and_then(Value::as_array_mut).map(Vec::as_mut_slice).unwrap_or_default()
}

/// Appends to a list that may be absent.
pub fn push(list: &mut Value, item: Value) {
    match list {
        Value::Array(all) => all.push(item),
        _ => *list = json!([item]),
    }
}

/// The JSON patch that makes this edit. Never for a Secret, because the line would show its values.
pub fn edit(object: &Object, edit: impl FnOnce(&mut Value)) -> Option<String> {
    edit_if_unchanged(object, &[], edit)
}

/// The same, but the patch fails if a value at one of these JSON pointers has changed by then.
fn edit_if_unchanged(object: &Object, pointers: &[&str], edit: impl FnOnce(&mut Value)) -> Option<String> {
    if object.kind() == "Secret" || object.is_deleted || object.error().is_some() {
        return None;
    }
    let mut edited = object.json().clone();
    edit(&mut edited);
    let patch = json_patch::diff(object.json(), &edited);
    patch.0.first()?;
    let tests = pointers.iter().map(|path| json!({"op": "test", "path": path, "value": object.json().pointer(path)}));
    let operations = tests.chain(patch.0.iter().map(|operation| json!(operation))).collect();
    Some(format!("{} {}", kubectl("patch", object, &["--type=json", "-p"]), quote_json(&operations)))
}

/// Sets fields of the spec; null removes one.
pub fn set(object: &Object, spec: &Value) -> Option<String> {
    edit(object, |json| json_patch::merge(&mut json["spec"], spec))
}

/// Gives a top-level field, such as `spec`, `data` or `rules`, the value that it had in an earlier version.
pub fn restore(object: &Object, old: &Content, field: &str) -> Option<String> {
    edit(object, |json| json[field] = old.json()[field].clone())
}

/// Whether deleting the object loses neither data nor a working pod.
fn is_replaceable(facts: &Facts, object: &Object) -> bool {
    // In a crash loop, a pod without a probe is ready for a moment after each restart.
    let is_working = |pod: &Object| {
        let has_lasted = pod.condition("Ready").changed_us.is_some_and(|at_us| facts.seconds_since(at_us) >= 60);
        pod.is_ready() && (has_lasted || pod.container_statuses().all(|status| status.restart_count == 0))
    };
    match object.kind() {
        _ if object.is_terminating() || object.controller().is_some() => false,
        "PersistentVolumeClaim" => object.phase() == "Pending",
        _ if !list!(object, metadata.finalizers).is_empty() => false,
        "Job" => number!(object, Job.status.succeeded) == 0 && !pods::of(facts, object).into_iter().any(is_working),
        "Pod" => {
            let has_files = object.mounted_volumes().iter().any(|one| one.empty_dir.is_some() || one.ephemeral.is_some());
            !(is_working(object) || has_files && change::may_have_worked(facts, object))
        }
        _ => false,
    }
}

/// Creates a pod, a Job or an unbound claim again with an edit, because their specs are immutable.
pub fn replace(facts: &Facts, object: &Object, change: impl FnOnce(&mut Value)) -> Option<String> {
    if !is_replaceable(facts, object) {
        return None;
    }
    // A command that is run late or twice must not delete the successor, or a claim that has data by then.
    let pointers: &[&str] = if object.phase() == "Pending" { &["/metadata/uid", "/status/phase"] } else { &["/metadata/uid"] };
    let patch = edit_if_unchanged(object, pointers, |json| {
        change(json);
        remove(json, "/metadata", "uid");
        if object.kind() == "Job" && !is_true!(object, Job.spec.manual_selector) {
            remove(json, "/spec", "selector");
            for label in ["controller-uid", "batch.kubernetes.io/controller-uid"] {
                remove(json, "/spec/template/metadata/labels", label);
            }
        }
    })?;
    let mut line = format!("{patch} {PRINT}");
    if object.kind() == "PersistentVolumeClaim" {
        // The selected node comes and goes while provisioning fails, and a JSON patch cannot remove what is absent.
        let others = map!(object, metadata.annotations).keys().filter(|key| key.starts_with("volume.") && *key != SELECTED_NODE);
        let removals = others.map(String::as_str).chain([SELECTED_NODE]).map(|key| quote(&format!("{key}-")));
        line += &format!(" | kubectl annotate --local -f - -o json {}", Vec::from_iter(removals).join(" "));
    }
    Some(format!("{line} | {REPLACE}"))
}

/// `serviceName` is immutable. So the StatefulSet is created again while its pods and claims stay, and then restarted.
pub fn set_service_name(set: &Object, name: &str) -> Option<String> {
    // Otherwise the restart would not reach every pod.
    if set.controller().is_some() || !state::has_converged(set) || state::holds_update(set) {
        return None;
    }
    let patch = edit_if_unchanged(set, &["/metadata/uid"], |json| {
        json["spec"]["serviceName"] = json!(name);
        remove(json, "/metadata", "uid");
    })?;
    Some(chain(format!("{patch} {PRINT} | {REPLACE} --cascade=orphan"), [kubectl("rollout restart", set, &[])]))
}

/// A repair, followed by a new run of the Job that has failed for the lack of it. A CronJob starts its next run itself.
pub fn with_new_run(facts: &Facts, job: &Object, repair: String) -> Option<String> {
    if repair.ends_with(REPLACE) || job.controller().is_some() {
        return Some(repair);
    }
    Some(chain(repair, [replace(facts, job, |_| ())?]))
}

/// The JSON pointer to the pod spec of a workload or a pod.
pub fn pod_spec_pointer(workload: &Object) -> &'static str {
    match workload.kind() {
        "Pod" => "/spec",
        "CronJob" => "/spec/jobTemplate/spec/template/spec",
        _ => "/spec/template/spec",
    }
}

/// Adds to a change of a workload's template what its controller does not do: replacing the pods that are stuck on the old one.
pub fn rolled_out(facts: &Facts, workload: &Object, change: String) -> String {
    let is_stuck = |pod: &&Object| {
        let has_crashed = pod
            .container_statuses()
            .any(|status| time!(status.last_state.terminated.finished_at).is_some_and(|at| facts.seconds_since(at) < 60));
        pods::is_active(pod) && (!pod.is_ready() || has_crashed && !change::may_have_worked(facts, pod))
    };
    let stuck = match workload.kind() {
        "Deployment" if is_true!(workload, Deployment.spec.paused) => {
            return chain(change, [kubectl("rollout resume", workload, &[])]);
        }
        "Deployment" => Vec::new(),
        "DaemonSet" if text!(workload, DaemonSet.spec.update_strategy.type_) != "OnDelete" => Vec::new(),
        "CronJob" => facts.owned(workload, "Job").into_iter().filter(|job| pods::of(facts, job).iter().any(is_stuck)).collect(),
        _ => pods::of(facts, workload).into_iter().filter(is_stuck).collect(),
    };
    let Some(first) = stuck.first() else { return change };
    // Until the controller has seen the change, it would create the same pods again.
    let observed = format!("--for=jsonpath={{.status.observedGeneration}}={}", number!(workload, metadata.generation) + 1);
    let wait = (workload.kind() != "CronJob").then(|| kubectl("wait", workload, &[&observed]));
    let names = Vec::from_iter(stuck.iter().map(|one| quote(one.name()))).join(" ");
    let delete = format!("kubectl delete {} {names} -n {} --ignore-not-found", first.resource.singular, first.namespace());
    chain(change, wait.into_iter().chain([delete]))
}

/// Edits the pod spec in the workload of an object, so that its pods get the change.
pub fn edit_pods(facts: &Facts, object: &Object, change: impl FnOnce(&mut Value)) -> Option<String> {
    let workload = facts.workload(object);
    let pointer = pod_spec_pointer(workload);
    // An operator would revert the edit.
    let old = workload.json().pointer(pointer).filter(|_| workload.controller().is_none() && workload.error().is_none())?;
    let mut spec = old.clone();
    change(&mut spec);
    let changes = json_patch::diff(old, &spec).0;
    changes.first()?;
    let write = |json: &mut Value| {
        if let Some(place) = json.pointer_mut(pointer) {
            *place = spec;
        }
    };
    match workload.kind() {
        "Pod" if !workload.is_finished() && changes.iter().all(|one| one.path().as_str().ends_with("/image")) => {
            edit(workload, write)
        }
        "Pod" | "Job" => replace(facts, workload, write),
        _ => Some(rolled_out(facts, workload, edit(workload, write)?)),
    }
}

/// The containers and init containers in a pod spec.
pub fn containers(spec: &mut Value) -> impl Iterator<Item = &mut Value> {
    let lists =
        spec.as_object_mut().into_iter().flatten().filter(|(key, _)| matches!(key.as_str(), "containers" | "initContainers"));
    lists.flat_map(|(_, list)| items(list, ""))
}

/// [`edit_pods`] for one container.
pub fn edit_container(facts: &Facts, pod: &Object, name: &str, change: impl FnMut(&mut Value)) -> Option<String> {
    edit_pods(facts, pod, |spec| containers(spec).filter(|one| one["name"] == name).for_each(change))
}

/// Sets fields of the pod spec; null removes one.
pub fn set_in_pods(facts: &Facts, object: &Object, fields: &Value) -> Option<String> {
    edit_pods(facts, object, |spec| json_patch::merge(spec, fields))
}

/// Makes the pods of a workload read their configuration again. `None` also where a container's next restart does that.
pub fn restart(facts: &Facts, object: &Object) -> Option<String> {
    let workload = facts.workload(object);
    match workload.kind() {
        _ if is_true!(workload, Deployment.spec.paused) => None,
        "Deployment" | "StatefulSet" | "DaemonSet" => {
            Some(rolled_out(facts, workload, kubectl("rollout restart", workload, &[])))
        }
        "Pod" => replace(facts, workload, |_| ()),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_shell_reads_any_text_back_unchanged() {
        let value = json!({"it's": "$(echo a) `echo b` \\ \" \n \u{1b}[2J \u{7f} \u{202e} é 😀 !*"});
        let word = quote_json(&value);
        assert!(word.chars().all(|c| c == ' ' || c.is_ascii_graphic()), "{word}");
        let output = std::process::Command::new("sh").args(["-c", &format!("printf %s {word}")]).output().expect("sh");
        assert_eq!(serde_json::from_slice::<Value>(&output.stdout).expect("JSON"), value);
        assert_eq!(["web-1", "", "a b", "~"].map(quote), ["web-1", "''", "'a b'", "'~'"]);
    }
}
