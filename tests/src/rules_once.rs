//! Tidy rule: a rule that several components share is defined in one file.

use std::fs;
use std::path::Path;

use crate::tidy::sources;

/// Files, and text that marks a definition of their rule: a function's head, or a literal that any copy would need.
const RULES: [(&str, &[&str]); 13] = [
    ("lib/api/src/pod/taints.rs", &["fn tolerates(", "fn untolerated<"]),
    ("lib/api/src/pod/affinity.rs", &["fn matches_node_affinity(", "fn node_term(term:"]),
    ("lib/api/src/pod/labels.rs", &["fn selector_matches(", "fn selector_requirements("]),
    (
        "lib/api/src/pod/resources.rs",
        &["fn effective_requests(", "fn effective_limits(", "fn effective_amount<", "fn is_sidecar("],
    ),
    ("lib/api/src/pod/qos.rs", &["fn qos_class(", "\"Burstable\""]),
    (
        "lib/api/src/pod/status.rs",
        &["fn is_ready(pod:", "fn is_node_ready(", "fn is_terminal(pod:", r#"phase, "Succeeded" | "Failed""#],
    ),
    ("lib/api/src/pod/percent.rs", &["fn scaled_count(", "strip_suffix('%')?"]),
    ("lib/api/src/owners.rs", &["fn controller_of(", "fn is_controlled_by(", "find(|owner| owner.controller"]),
    ("lib/units/src/duration.rs", &["fn parse_duration(", "\"ms\" =>"]),
    ("lib/units/src/quantity.rs", &["struct Quantity {", "unable to parse quantity's suffix"]),
    ("lib/units/src/cidr.rs", &["fn split_cidr(", "FromStr for Cidr", "::MAX.checked_sh"]),
    ("lib/process/src/query.rs", &["fn percent_decoded(", "fn flag(&self, name"]),
    ("lib/process/src/errors.rs", &["fn error_chain(", ".source()"]),
];

/// Second definitions, and rules that have left their file. Tests may have reference models of their own.
pub fn findings(root: &Path) -> Vec<String> {
    let mut findings = Vec::new();
    for path in sources(root).iter().filter(|path| !path.to_string_lossy().contains("test")) {
        let text = fs::read_to_string(root.join(path)).unwrap_or_default();
        let code = text.split("\nmod tests {").next().unwrap_or_default();
        for (home, marks) in RULES.iter().filter(|(home, _)| path != Path::new(home)) {
            let copied = marks.iter().filter(|mark| code.contains(**mark));
            findings.extend(copied.map(|mark| format!("{} has `{mark}`: use the rule in {home}", path.display())));
        }
    }
    for (home, marks) in RULES {
        let text = fs::read_to_string(root.join(home)).unwrap_or_default();
        let missing = marks.iter().filter(|mark| !text.contains(**mark));
        findings.extend(missing.map(|mark| format!("{home} no longer has `{mark}`: update tests/src/rules_once.rs")));
    }
    findings
}
