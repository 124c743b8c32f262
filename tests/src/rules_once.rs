//! Tidy rule: a rule that several components share is defined in one file.

use std::fs;
use std::path::Path;

use crate::tidy::sources;

/// Files, and text that marks a definition of their rule: a function's head, or a literal that any copy would need.
const RULES: [(&str, &[&str]); 14] = [
    ("lib/api/src/pod/taints.rs", &["fn tolerates(", "fn untolerated<"]),
    ("lib/api/src/pod/affinity.rs", &["fn matches_node_affinity(", "fn node_term(term:"]),
    ("lib/api/src/pod/labels.rs", &["fn selector_matches(", "fn selector_requirements(", "fn budget_selects("]),
    (
        "lib/api/src/pod/resources.rs",
        &["fn effective_requests(", "fn effective_limits(", "fn effective_amount<", "fn is_sidecar("],
    ),
    ("lib/api/src/pod/qos.rs", &["fn qos_class<", "\"Burstable\""]),
    ("lib/api/src/pod/status.rs", &["fn is_terminal(pod:"]),
    ("lib/api/src/conditions.rs", &["fn is_ready(object:", "fn is_finished(job:"]),
    ("lib/api/src/pod/percent.rs", &["fn scaled_count(", "strip_suffix('%')?"]),
    ("lib/api/src/owners.rs", &["fn controller_of(", "fn is_controlled_by("]),
    ("lib/duration/src/lib.rs", &["fn parse_duration(", "\"ms\" =>"]),
    ("lib/units/src/quantity.rs", &["struct Quantity {", "unable to parse quantity's suffix"]),
    ("lib/units/src/cidr.rs", &["fn split_cidr(", "FromStr for Cidr", "::MAX.checked_sh"]),
    ("lib/process/src/query.rs", &["fn percent_decoded(", "fn flag(&self, name"]),
    ("lib/process/src/errors.rs", &["fn error_chain(", ".source()"]),
];

/// Files, and words that a statement has together if it spells out their rule, for types or for JSON. See [`statements`].
const SPELLINGS: [(&str, &[&str]); 7] = [
    ("lib/api/src/pod/resources.rs", &["restartpolicy", "\"always\""]),
    ("lib/api/src/pod/status.rs", &["phase", "\"succeeded\"|", "\"failed\""]),
    ("lib/api/src/conditions.rs", &["\"ready\"", "==", "\"true\""]),
    ("lib/api/src/conditions.rs", &["\"complete\"", "\"failed\""]),
    ("lib/api/src/owners.rs", &["ownerreferences", ".find(", "controller", "true"]),
    ("lib/api/src/classes.rs", &["is-default-class\""]),
    ("lib/api/src/classes.rs", &["\"kubernetes.io/ingress.class\""]),
];

/// Parts of statements that have such words and state something else.
const OTHER_RULES: [&str; 9] = [
    // The restart policy of a whole pod, its default and its allowed values.
    "pod.spec.restartpolicy",
    "pod.spec().restartpolicy",
    "setdefaulttext(",
    "\"onfailure\"",
    // The validation of all of a Job's conditions, and a CronJob's two limits.
    "\"failuretarget\"",
    "jobshistorylimit",
    // Since when a pod is ready, and a node's readiness with three values.
    "fnreadysince(",
    "some(\"unknown\")",
    // An object that is being written.
    "\":",
];

/// Models for tests and for the course, which check Balsa with rules of their own.
const MODELS: [&str; 3] = ["labs", "nodeagent/src/pod/chance.rs", "nodeagent/src/pod/scripts.rs"];

/// What reads a field by a string, so that the compiler cannot check its name.
const UNTYPED: [&str; 3] = ["serdejson", "cursor::", ".json()"];

/// The code between semicolons and ends of blocks, in lower case, without comment lines, spaces and underscores. So `restartPolicy`
/// and `restart_policy` are the same word, and line breaks do not matter.
fn statements(code: &str) -> Vec<String> {
    let code: String = code.lines().filter(|line| !line.trim_start().starts_with("//")).collect();
    code.replace([' ', '_'], "").to_lowercase().split([';', '}']).map(str::to_owned).collect()
}

fn respellings(path: &Path, code: &str) -> Vec<String> {
    let mut findings = Vec::new();
    let mut statements = statements(code);
    statements.retain(|statement| !OTHER_RULES.iter().any(|part| statement.contains(part)));
    for (home, words) in SPELLINGS {
        let found = statements.iter().find(|statement| words.iter().all(|word| statement.contains(word)));
        match (found, path == Path::new(home)) {
            (Some(statement), false) => findings.push(format!("{} has `{statement}`: use the rule in {home}", path.display())),
            (None, true) => findings.push(format!("{home} no longer has {words:?}: update tests/src/rules_once.rs")),
            _ => {}
        }
    }
    // `change.rs` makes diffs of any kind, and commands hold patches and manifests.
    let needs_json = ["change.rs", "command.rs", "repair"].iter().any(|name| path.iter().any(|part| part == *name));
    let is_diagnosis = path.starts_with("cluster/diagnosis/src/why") && !needs_json;
    if is_diagnosis && statements.iter().any(|statement| UNTYPED.iter().any(|word| statement.contains(word))) {
        findings.push(format!("{} reads JSON: use the macros of cluster/diagnosis/src/fields.rs", path.display()));
    }
    findings
}

/// Second definitions, and rules that have left their file. Tests may have reference models of their own.
pub fn findings(root: &Path) -> Vec<String> {
    let mut findings = Vec::new();
    for path in sources(root).iter().filter(|path| !path.to_string_lossy().contains("test")) {
        let text = fs::read_to_string(root.join(path)).unwrap_or_default();
        let code = text.split("\nmod tests {").next().unwrap_or_default();
        if !MODELS.iter().any(|model| path.starts_with(model)) {
            findings.extend(respellings(path, code));
        }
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_rule_is_found_by_its_literals_under_any_name() {
        let count = |code| respellings(Path::new("cluster/diagnosis/src/why/new.rs"), code).len();
        for copy in [
            r#"all.filter(|one| one["restartPolicy"] == "Always")"#,
            "one.restart_policy\n    .as_deref() == Some(\"Always\")",
            r#"match spec.text("restartPolicy") { "Always" => Role::Sidecar, _ => Role::Init }"#,
            r#"phase == "Succeeded" || phase == "Failed""#,
            r#"job.has_condition("Complete") || job.has_condition("Failed")"#,
            r#"all.any(|one| one.type_ == "Ready" && one.status == "True")"#,
            r#"list(pod, "metadata.ownerReferences").iter().find(|one| one["controller"] == true)"#,
            r#"pod.json()["spec"]"#,
        ] {
            assert_eq!(count(copy), 1, "{copy}");
        }
        assert_eq!(count(r#"json!({"restartPolicy": "Always"}); pull_policy == "Always"; is_sidecar(one)"#), 0);
    }
}
