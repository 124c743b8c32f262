//! What the node agents report of the cluster DNS's configuration.

use super::engine::Context;
use super::finding::Finding;
use super::state::last_write;
use crate::facts::event_time;
use crate::object::Object;
use crate::words::message;

fn config_maps<'c>(cx: &'c Context) -> Vec<&'c Object> {
    ["coredns", "coredns-custom"].into_iter().filter_map(|name| cx.get("ConfigMap", "kube-system", name)).collect()
}

/// Node agents report anew after each change of the ConfigMap, so an earlier event is out of date.
pub fn ignored_lines(cx: &Context, map: &Object) -> Option<Finding> {
    let event = cx.event(map, "DNSConfigIgnored").filter(|event| event_time(event) >= last_write(map))?;
    let finding =
        problem!("the cluster DNS cannot apply all of {}", cx.it(map)).evidence(text!(event.message).lines().map(message));
    Some(finding.remedy(format!("correct or remove these lines: `kubectl edit {}`", map.arguments())))
}

/// The finding if a line of this ConfigMap makes the names of Services fail.
pub fn hidden_by(cx: &Context, map: &Object) -> Option<Finding> {
    let event = cx.event(map, "DNSConfigHidesServices")?;
    // A block in the other ConfigMap may have taken over the cluster's zone since.
    if config_maps(cx).into_iter().any(|one| event_time(event) < last_write(one)) {
        return None;
    }
    let finding = problem!("a `hosts` block in {} makes lookups of Services fail", cx.it(map));
    let remedy = format!("add the line `fallthrough` to that block: `kubectl edit {}`", map.arguments());
    Some(finding.evidence([message(text!(event.message))]).remedy(remedy).about(map.reference()))
}

/// The same for any of the ConfigMaps.
pub fn hidden(cx: &Context) -> Option<Finding> {
    config_maps(cx).into_iter().find_map(|map| hidden_by(cx, map))
}
