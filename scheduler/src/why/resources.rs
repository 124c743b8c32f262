//! CPU, memory and whatever else a node has too little of.

use std::borrow::Cow;

use super::{Finding, Said, hopeless, said, words};
use crate::framework::Refusal;
use crate::model::{NodeInfo, PodInfo};
use crate::plugins::node_resources_fit::{Lack, lacks};

const UNITS: [(i64, &str); 3] = [(1 << 30, "Gi"), (1 << 20, "Mi"), (1 << 10, "Ki")];

/// Exactly, where that is short enough to read; else to a tenth, rounded `up` or down.
fn bytes(number: i64, up: bool) -> String {
    if let Some((unit, suffix)) = UNITS.into_iter().find(|(unit, _)| number % unit == 0 && number / unit < 10_000) {
        return format!("{}{suffix}", number / unit);
    }
    let Some((unit, suffix)) = UNITS.into_iter().find(|(unit, _)| number >= *unit) else { return number.to_string() };
    let tenths = (i128::from(number) * 10 + i128::from(if up { unit - 1 } else { 0 })) / i128::from(unit);
    match tenths % 10 {
        0 => format!("{}{suffix}", tenths / 10),
        tenth => format!("{}.{tenth}{suffix}", tenths / 10),
    }
}

fn quantity(resource: &str, number: i64, up: bool) -> String {
    match resource {
        "cpu" if number % 1000 == 0 => (number / 1000).to_string(),
        "cpu" => format!("{number}m"),
        "memory" | "ephemeral-storage" => bytes(number, up),
        _ => number.to_string(),
    }
}

fn name(resource: &str) -> &str {
    if resource == "cpu" { "CPU" } else { resource }
}

/// As people write it, never more than there is.
///
/// Example: 300 of `cpu` is `300m CPU`, 2147483648 of `memory` is `2Gi memory`.
fn amount(resource: &str, number: i64) -> String {
    format!("{} {}", quantity(resource, number, false), name(resource))
}

/// As people write it, never less: what is freed must be enough.
fn at_least(resource: &str, number: i64) -> String {
    format!("{} {}", quantity(resource, number, true), name(resource))
}

/// `part` of `whole` in thousandths.
fn share(part: i64, whole: i64) -> u32 {
    let share = i128::from(part) * 1000 / i128::from(whole.max(1));
    u32::try_from(share.clamp(0, 1000)).unwrap_or(1000)
}

/// It would not even fit if the node were empty.
fn too_large(lack: &Lack<'_>, node: &str) -> Said {
    let wanted = at_least(lack.name, lack.wanted);
    let detail = match lack.all {
        ..=0 => format!("the pod requests {wanted}; the node has none"),
        all => format!("the pod requests {wanted}; the whole node has {}", quantity(lack.name, all, false)),
    };
    match lack.free {
        ..=0 => said(detail, format!("add a node with {wanted}"), 5),
        free => {
            let free = amount(lack.name, free);
            said(detail, format!("let the pod request no more than the {free} that {node} has free"), 4)
        }
    }
}

/// It would fit if others asked for less.
fn taken(lack: &Lack<'_>) -> String {
    let (wanted, all) = (at_least(lack.name, lack.wanted), amount(lack.name, lack.all));
    match lack.free {
        ..=0 => format!("the pod requests {wanted}; other pods have requested all {all}"),
        free => {
            let free = quantity(lack.name, free, false);
            format!("the pod requests {wanted}; other pods leave only {free} of {all} free")
        }
    }
}

fn too_many(lack: &Lack<'_>, node: &str) -> Said {
    if lack.all <= 0 {
        return hopeless("the node takes no pods at all");
    }
    let there = lack.all.saturating_sub(lack.free);
    let over = usize::try_from(lack.wanted.saturating_sub(lack.free)).unwrap_or(1);
    said(
        format!(
            "the node runs {} and takes no more than {}",
            words::count(usize::try_from(there).unwrap_or(0), "pod"),
            lack.all
        ),
        format!("delete {} on {node}", words::count(over, "pod")),
        1,
    )
}

fn phrase(resource: &str) -> Cow<'static, str> {
    if resource == "pods" { "Too many pods".into() } else { format!("Insufficient {resource}").into() }
}

/// What the node has too little of.
pub(super) fn findings(pod: &PodInfo, node: &NodeInfo, plugin: &'static str, refusal: &Refusal) -> Vec<Finding> {
    let mut all: Vec<Lack<'_>> = Vec::new();
    lacks(&pod.requests, node, |lack| {
        // The profile may ignore some: those the refusal does not name.
        if refusal.reasons.contains(&phrase(lack.name)) {
            all.push(lack);
        }
    });
    let is_taken = |lack: &Lack<'_>| lack.name != "pods" && lack.wanted <= lack.all;
    let missing = |lack: &Lack<'_>| lack.wanted.saturating_sub(lack.free);
    // Who deletes pods frees all of it at once: one thing to do.
    let scarce = all.iter().filter(|lack| is_taken(lack)).map(|lack| at_least(lack.name, missing(lack)));
    let scarce: Vec<String> = scarce.collect();
    let free = format!("free {} on {}: delete pods there, or lower their requests", scarce.join(" and "), node.name);
    let finding = |lack: &Lack<'_>| {
        let said = match lack.name {
            "pods" => too_many(lack, &node.name),
            _ if is_taken(lack) => said(taken(lack), free.clone(), 1),
            _ => too_large(lack, &node.name),
        };
        Said { missing: share(missing(lack), lack.wanted), ..said }.by(plugin, &phrase(lack.name))
    };
    all.iter().map(finding).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn amounts_as_people_write_them() {
        assert_eq!((amount("cpu", 300), amount("cpu", 4000)), ("300m CPU".to_owned(), "4 CPU".to_owned()));
        for (number, down, up) in [
            (2 << 30, "2Gi", "2Gi"),
            (1500 << 20, "1500Mi", "1500Mi"),
            (8_131_764 << 10, "7.7Gi", "7.8Gi"),
            ((1 << 30) - 1, "1023.9Mi", "1024Mi"),
            (1000, "1000", "1000"),
        ] {
            assert_eq!((bytes(number, false).as_str(), bytes(number, true).as_str()), (down, up), "{number}");
        }
    }
}
