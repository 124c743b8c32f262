//! The annotation with which a user accepts findings: `balsa.dev/accept: probe-failing,selector`.

use super::finding::{Finding, Severity};
use crate::facts::Facts;
use crate::object::Object;

const ANNOTATION: &str = "balsa.dev/accept";

/// Whether an object or its workload accepts the findings of this rule.
pub fn accepts(facts: &Facts, object: &Object, rule: &str) -> bool {
    let mut values =
        [object, facts.workload(object)].into_iter().filter_map(|one| map!(one, metadata.annotations).get(ANNOTATION));
    values.any(|value| value.split(',').any(|name| name.trim() == rule))
}

/// Turns a finding into a note if the object accepts it.
pub fn applied(facts: &Facts, object: &Object, finding: Finding) -> Finding {
    if finding.severity == Severity::Note || !accepts(facts, object, finding.rule) {
        return finding;
    }
    let cause = format!("{} (accepted by {ANNOTATION})", finding.cause);
    Finding { cause, accepted: true, remedies: Vec::new(), command: None, ..finding.severity(Severity::Note).explaining() }
}
