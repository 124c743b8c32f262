//! Where a request goes. Pure.
//!
//! A host counts more than a wildcard, that more than none; then the longest path counts, and an exact one before a prefix of the
//! same length. Prefixes are compared element by element: `/a` holds `/a/b`, not `/ab`.

use std::collections::BTreeMap;

use crate::table::{Route, Table};

/// A table, ready to be asked.
#[derive(Debug, Default)]
pub struct Routes {
    by_host: BTreeMap<String, Vec<Route>>,
}

/// A host as clients send it: without its port, in lower case.
pub fn host_name(host: &str) -> String {
    let name = match host.rsplit_once(':') {
        Some((name, port)) if port.bytes().all(|byte| byte.is_ascii_digit()) => name,
        _ => host,
    };
    name.trim_end_matches('.').to_ascii_lowercase()
}

/// The name itself, the wildcard that holds it, and every host.
pub fn holders(host: &str) -> impl Iterator<Item = String> {
    let wildcard = host.split_once('.').map(|(_, parent)| format!("*.{parent}"));
    std::iter::once(host.to_owned()).chain(wildcard).chain([String::new()])
}

fn fits(route: &Route, path: &str) -> bool {
    if route.exact { route.path == path } else { has_prefix(path, &route.path) }
}

/// Whether a path begins with all elements of a prefix.
pub fn has_prefix(path: &str, prefix: &str) -> bool {
    path.strip_prefix(prefix.trim_end_matches('/')).is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
}

impl Routes {
    /// Sorts a table's routes.
    pub fn new(table: &Table) -> Self {
        let default = table.default.clone().map(|backend| Route { backend, fallback: true, ..Route::default() });
        let mut by_host: BTreeMap<String, Vec<Route>> = BTreeMap::new();
        for route in table.routes.iter().cloned().chain(default) {
            by_host.entry(route.host.to_ascii_lowercase()).or_default().push(route);
        }
        // The sort is stable: of equal routes the first stays first.
        let order = |route: &Route| std::cmp::Reverse((route.path.trim_end_matches('/').len(), route.exact));
        by_host.values_mut().for_each(|routes| routes.sort_by_key(order));
        Self { by_host }
    }

    /// The route of a request.
    pub fn find(&self, host: &str, path: &str) -> Option<&Route> {
        let host = host_name(host);
        let of_host = || holders(&host).filter_map(|holder| self.by_host.get(&holder)).flatten();
        of_host().find(|route| !route.fallback && fits(route, path)).or_else(|| of_host().find(|route| route.fallback))
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn routes(lines: &[&str], default: Option<&str>) -> Routes {
        let route = |line: &&str| {
            let (place, backend) = line.split_once(" -> ").unwrap();
            let (place, exact) = place.strip_prefix('=').map_or((place, false), |place| (place, true));
            let (host, path) = place.split_once('/').unwrap();
            let (host, path, fallback) = (host.to_owned(), format!("/{path}"), backend == "fallback");
            Route { host, path, exact, fallback, backend: backend.to_owned(), ..Route::default() }
        };
        let table = Table { routes: lines.iter().map(route).collect(), default: default.map(str::to_owned), ..Table::default() };
        Routes::new(&table)
    }

    fn backend<'r>(routes: &'r Routes, host: &str, path: &str) -> Option<&'r str> {
        routes.find(host, path).map(|route| route.backend.as_str())
    }

    #[test]
    fn the_most_special_route_counts() {
        let routes = routes(
            &[
                "shop.io/ -> root",
                "shop.io/cart -> cart",
                "=shop.io/cart -> exactly",
                "*.shop.io/ -> any",
                "/ -> all",
                "shop.io/cart/ -> late",
            ],
            None,
        );
        for (host, path, expected) in [
            ("shop.io", "/", "root"),
            ("SHOP.io:8080", "/x", "root"),
            ("shop.io", "/cart", "exactly"),
            ("shop.io", "/cart/1", "cart"),
            ("shop.io", "/cartoon", "root"),
            ("a.shop.io", "/cart", "any"),
            ("a.b.shop.io", "/", "all"),
            ("", "/", "all"),
        ] {
            assert_eq!(backend(&routes, host, path), Some(expected), "{host}{path}");
        }
    }

    #[test]
    fn what_fits_nothing_goes_to_the_default() {
        assert_eq!(backend(&routes(&["a.io/x -> x"], None), "a.io", "/y"), None);
        let all = routes(&["a.io/ -> fallback", "a.io/x -> x", "/shared -> shared"], Some("default"));
        let asked = [("a.io", "/x"), ("a.io", "/shared"), ("a.io", "/y"), ("b.io", "/")];
        assert_eq!(asked.map(|(host, path)| backend(&all, host, path).unwrap()), ["x", "shared", "fallback", "default"]);
    }

    proptest! {
        #[test]
        fn never_panics(host in ".{0,30}", path in ".{0,30}") {
            let _ = routes(&["a.io/x -> x", "*.io/ -> y"], None).find(&host, &path);
        }
    }
}
