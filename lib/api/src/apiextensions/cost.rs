//! What the rules of a definition may cost: refused when the definition is written, where an object of the allowed size would take
//! them too long.

use balsa_cel::Sizes;

use super::rules::escape;
use super::schema::{Additional, Schema};

/// What one rule may cost for one object, wherever in it and however often it applies.
const LIMIT: u64 = 10_000_000;
/// No object is larger, bytes.
const LARGEST_OBJECT: u64 = 3 << 20;

/// Sizes as schemas bound them; without a bound an object's size does.
pub struct Bounds<'a> {
    /// Of `self` and `oldSelf`.
    pub root: &'a Schema,
}

/// The fewest bytes that a value has in JSON.
fn least_size(schema: &Schema) -> u64 {
    match schema.r#type.as_str() {
        "boolean" => 4,
        "integer" | "number" => 1,
        "object" => {
            let required = schema.rules.required.iter();
            let sizes = required.filter_map(|name| Some(name.len() as u64 + 4 + least_size(schema.properties.get(name)?)));
            2 + sizes.sum::<u64>()
        }
        _ => 2,
    }
}

fn bound(given: Option<i64>, element: Option<&Schema>, overhead: u64) -> u64 {
    let given = given.and_then(|given| u64::try_from(given).ok());
    given.unwrap_or_else(|| LARGEST_OBJECT / (element.map_or(2, least_size) + overhead))
}

/// How many values of a list or map there may be.
pub fn count(schema: &Schema) -> u64 {
    match (&schema.items, &schema.additional) {
        (Some(items), _) => bound(schema.rules.max_items, Some(items), 1),
        // A key has two quotation marks, a colon and a comma.
        (None, Some(Additional::Fit(values))) => bound(schema.rules.max_properties, Some(values), 4),
        _ => 1,
    }
}

/// How often a value can occur in an object, if the lists and maps around it have room for so many `times`. They share one object's size.
pub fn occurrences(schema: &Schema, times: u64) -> u64 {
    times.min(bound(None, Some(schema), 1))
}

impl<'a> Sizes for Bounds<'a> {
    type Value = &'a Schema;

    fn variable(&self, name: &str) -> Option<&'a Schema> {
        matches!(name, "self" | "oldSelf").then_some(self.root)
    }

    fn field(&self, of: &'a Schema, name: &str) -> Option<&'a Schema> {
        let named = of.properties.get(name);
        named.or_else(|| of.properties.iter().find(|(own, _)| escape(own).as_deref() == Some(name)).map(|(_, schema)| schema))
    }

    fn element(&self, of: &'a Schema) -> Option<&'a Schema> {
        match (&of.items, &of.additional) {
            (Some(items), _) => Some(items),
            (None, Some(Additional::Fit(values))) => Some(values),
            _ => None,
        }
    }

    fn count(&self, of: &'a Schema) -> u64 {
        count(of)
    }

    fn is_map(&self, of: &'a Schema) -> bool {
        of.items.is_none()
    }
}

/// Why a rule that costs so much is refused, in the words of Kubernetes.
pub fn problem(cost: u64) -> Option<String> {
    if cost <= LIMIT {
        return None;
    }
    #[expect(clippy::cast_precision_loss, reason = "it is shown with one digit")]
    let factor = cost as f64 / LIMIT as f64;
    let factor = if factor > 100.0 { "more than 100x".to_owned() } else { format!("{factor:.1}x") };
    Some(format!(
        "estimated rule cost exceeds budget by factor of {factor} (try simplifying the rule, or adding maxItems, maxProperties, and \
         maxLength where arrays, maps, and strings are declared)"
    ))
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::super::rules::validate;

    fn found(lists: Value, rule: &str) -> Vec<String> {
        let schema = json!({"type": "object", "properties": {"lists": lists}, "x-kubernetes-validations": [{"rule": rule}]});
        validate("schema", &schema).iter().map(ToString::to_string).collect()
    }

    #[test]
    fn loops_within_loops_want_bounds() {
        let rule = "self.lists.all(a, self.lists.all(b, a == b || a != b))";
        let unbounded = json!({"type": "array", "items": {"type": "string"}});
        let findings = found(unbounded.clone(), rule);
        let expected =
            "schema.x-kubernetes-validations[0].rule: Forbidden: estimated rule cost exceeds budget by factor of more than 100x";
        assert!(findings.len() == 1 && findings[0].starts_with(expected), "{findings:?}");
        assert!(found(json!({"type": "array", "maxItems": 100, "items": {"type": "string"}}), rule).is_empty());
        assert!(found(unbounded, "self.lists.all(a, a.size() > 0)").is_empty(), "one loop is always affordable");
    }

    #[test]
    fn lists_within_lists_share_the_size_of_one_object() {
        let nested = |tests: usize| {
            let rule = vec!["has(self.a) && self.a != ''"; tests].join(" && ");
            let item =
                json!({"type": "object", "properties": {"a": {"type": "string"}}, "x-kubernetes-validations": [{"rule": rule}]});
            found(json!({"type": "array", "items": {"type": "array", "items": item}}), "true")
        };
        // Each test costs 3, and about a million items fit.
        assert_eq!(nested(3), Vec::<String>::new());
        assert!(nested(4).concat().contains("by factor of 1.3x"));
    }
}
