//! From the queries of a pod, one for each search domain, back to the names that its programs have asked for.

use std::collections::BTreeMap;

use super::series::Series;

/// A name as a program has asked for it.
pub struct Lookup {
    pub name: String,
    /// No search domain was tried.
    pub is_absolute: bool,
    pub series: Series,
}

/// `queries` are by name. `searches` are the pod's search domains within the cluster, with a leading dot; the node may add others.
pub fn fold(queries: &BTreeMap<&str, Series>, searches: &[String]) -> Vec<Lookup> {
    let Some(first) = searches.first() else { return Vec::new() };
    let is_asked = |name: &str| queries.contains_key(&*format!("{name}{first}"));
    let mut lookups: BTreeMap<&str, Lookup> = BTreeMap::new();
    let mut explained = Vec::new();
    for (query, series) in queries {
        let Some(name) = query.strip_suffix(first.as_str()) else { continue };
        let is_sibling = |other: &str| match other.strip_prefix(name) {
            Some("") => true,
            Some(rest) if searches.iter().any(|search| search == rest) => true,
            Some(rest) => rest.starts_with('.') && !is_asked(other) && !searches.iter().any(|search| rest.ends_with(search)),
            None => false,
        };
        let siblings = Vec::from_iter(queries.range(name..).take_while(|(other, _)| other.starts_with(name)));
        let siblings = Vec::from_iter(siblings.into_iter().filter(|(other, _)| is_sibling(other)));
        explained.extend(siblings.iter().map(|(other, _)| **other));
        let found = siblings.iter().map(|(_, series)| &series.succeeded).max_by_key(|tally| tally.last_us());
        let succeeded = found.cloned().unwrap_or_default();
        // The first domain is tried for each lookup, and fails for a name that a later one has. The bare name is tried last.
        let failed = match queries.get(name) {
            _ if succeeded.is_empty() || !series.succeeded.is_empty() => series.failed.clone(),
            bare => bare.map(|bare| bare.failed.clone()).unwrap_or_default(),
        };
        // A single query is that of a full name.
        let shown = if siblings.len() == 1 && succeeded.is_empty() { *query } else { name };
        let lookup = Lookup { name: shown.to_owned(), is_absolute: false, series: Series { succeeded, failed } };
        lookups.entry(shown).or_insert(lookup);
    }
    for (name, series) in queries.iter().filter(|(name, _)| !explained.contains(name)) {
        lookups.insert(name, Lookup { name: (*name).to_owned(), is_absolute: true, series: series.clone() });
    }
    lookups.into_values().collect()
}

#[cfg(test)]
mod tests {
    use balsa_outcomes::Counter;

    use super::*;

    /// The names that fail, from queries of which those with a `+` are answered. `~` stands for `.svc.cluster.local`.
    fn failing(queries: &str) -> Vec<String> {
        let queries = queries.replace('~', ".svc.cluster.local");
        let mut all: BTreeMap<&str, Series> = BTreeMap::new();
        for query in queries.split(' ') {
            let series = all.entry(query.trim_start_matches('+')).or_default();
            let tally = if query.starts_with('+') { &mut series.succeeded } else { &mut series.failed };
            tally.add(&Counter { last_ms: 1, slots: vec![(0, 1)] });
        }
        let searches = [".shop.svc.cluster.local", ".svc.cluster.local", ".cluster.local"].map(String::from);
        let failing = fold(&all, &searches).into_iter().filter(|lookup| !lookup.series.failed.is_empty());
        failing.map(|lookup| format!("{}{}", lookup.name, if lookup.is_absolute { "." } else { "" })).collect()
    }

    #[test]
    fn only_names_that_no_search_domain_has_count_as_failed() {
        assert_eq!(failing("+db.shop~"), [""; 0]);
        assert_eq!(failing("db.other.shop~ +db.other~"), [""; 0]);
        assert_eq!(failing("a.io.shop~ a.io~ a.io.cluster.local a.io.lan +a.io"), [""; 0]);
        assert_eq!(failing("nas.shop~ nas~ nas.cluster.local +nas.lan"), [""; 0]);
        assert_eq!(failing("db.shop~.shop~ db.shop~~ db.shop~.cluster.local +db.shop~"), [""; 0]);
        assert_eq!(failing("db.shop~ db~ db.cluster.local db.lan db"), ["db"]);
        assert_eq!(failing("db.shop~ db~ db.cluster.local db db.other.shop~ +db.other~"), ["db"]);
        assert_eq!(failing("db.shop~.shop~ db.shop~~ db.shop~.cluster.local db.shop~"), ["db.shop.svc.cluster.local"]);
        assert_eq!(failing("db.shop~"), ["db.shop.svc.cluster.local"]);
        assert_eq!(failing("db"), ["db."]);
    }
}
