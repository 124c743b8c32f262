//! Which containers of a cluster have to be made, replaced, started or removed. Pure.

use bollard::models::ContainerCreateBody;

use crate::definition::stand_in::Connection;

/// A container as it should be.
#[derive(Debug, Clone, PartialEq)]
pub struct Wanted {
    /// Its name.
    pub name: String,
    /// Changes with anything that makes it another container.
    pub config: String,
    /// The request that creates it.
    pub body: ContainerCreateBody,
    /// Engines before 25 take only one network in that request.
    pub second_network: Option<Connection>,
}

/// A container as the engine has it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Present {
    /// The engine's identifier.
    pub id: String,
    /// Its name.
    pub name: String,
    /// As [`Wanted::config`]; empty for one that was made by compose.
    pub config: String,
    /// Whether it runs.
    pub runs: bool,
}

/// One step. Removals go first, starts last.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Change {
    /// Stop and remove the container with this identifier.
    Remove(String),
    /// Make and start the wanted container with this index.
    Create(usize),
    /// Start the wanted container with this index, which is there.
    Start(usize),
}

impl Change {
    /// The identifier, where this is a removal.
    pub fn removed(&self) -> Option<String> {
        if let Self::Remove(id) = self { Some(id.clone()) } else { None }
    }
}

/// `store` of `balsa-store2`, and `net` of `balsa-node1-net`.
pub(super) fn role(name: &str) -> &str {
    name.rsplit('-').next().unwrap_or_default().trim_end_matches(|last: char| last.is_ascii_digit())
}

/// The containers to start, each with whether it has to be created. Those that nodes need to become Ready are first, so that
/// elections and registrations happen while the engine starts the rest.
pub fn start_order<'w>(changes: &[Change], wanted: &'w [Wanted]) -> Vec<(&'w Wanted, bool)> {
    let mut starts = Vec::new();
    for change in changes {
        match change {
            Change::Create(index) => starts.push((&wanted[*index], true)),
            Change::Start(index) => starts.push((&wanted[*index], false)),
            Change::Remove(_) => {}
        }
    }
    starts.sort_by_key(|(container, _)| match role(&container.name) {
        "store" | "observer" => 0,
        "apiserver" => 1,
        // Further replicas stand by. They start while the nodes register.
        "controllers" | "scheduler" if !container.name.ends_with('1') => 5,
        "net" | "controllers" => 2,
        // `up` returns when the nodes are Ready. A scheduler, the page and the Ingress proxy should serve by then.
        "node" => 4,
        _ => 3,
    });
    starts
}

/// The order of stopping: clients before the services that they call; the containers of one wave stop together.
///
/// A client that outlives its service keeps looking up its name, and Docker 20.10 can deadlock when its DNS server answers
/// while a container leaves the network. Leaders also need the API server to release their Leases.
pub fn stop_waves<'p>(containers: impl Iterator<Item = &'p Present>) -> [Vec<&'p Present>; 3] {
    let mut waves: [Vec<&Present>; 3] = Default::default();
    for container in containers {
        let wave = match role(&container.name) {
            "store" | "observer" => 2,
            "apiserver" | "balancer" | "net" => 1,
            _ => 0,
        };
        waves[wave].push(container);
    }
    waves
}

/// From what is there to what is wanted. A container that has not changed is left alone.
pub fn plan(wanted: &[Wanted], present: &[Present]) -> Vec<Change> {
    let same = |wanted: &Wanted| present.iter().find(|there| there.name == wanted.name && there.config == wanted.config);
    let kept: Vec<&str> = wanted.iter().filter_map(same).map(|there| there.id.as_str()).collect();
    let stale = present.iter().filter(|there| !kept.contains(&there.id.as_str()));
    let mut changes: Vec<Change> = stale.map(|there| Change::Remove(there.id.clone())).collect();
    changes.extend(wanted.iter().enumerate().filter_map(|(index, wanted)| match same(wanted) {
        None => Some(Change::Create(index)),
        Some(there) => (!there.runs).then_some(Change::Start(index)),
    }));
    changes
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn clients_stop_before_their_services() {
        let names = ["store1", "observer", "apiserver2", "node1-net", "node1", "scheduler2", "controllers1"];
        let all =
            names.map(|name| Present { id: name.to_owned(), name: format!("a-store-{name}"), config: String::new(), runs: true });
        let waves = stop_waves(all.iter()).map(|wave| wave.iter().map(|one| one.id.as_str()).collect::<Vec<_>>().join(" "));
        assert_eq!(waves, ["node1 scheduler2 controllers1", "apiserver2 node1-net", "store1 observer"]);
    }

    fn wanted(name: &str, config: &str) -> Wanted {
        Wanted { name: name.to_owned(), config: config.to_owned(), body: ContainerCreateBody::default(), second_network: None }
    }

    fn present(name: &str, config: &str, runs: bool) -> Present {
        Present { id: format!("id-{name}"), name: name.to_owned(), config: config.to_owned(), runs }
    }

    #[test]
    fn only_what_differs_is_touched() {
        let all = [wanted("same", "1"), wanted("changed", "2"), wanted("stopped", "1"), wanted("new", "1")];
        let there = [
            present("same", "1", true),
            present("changed", "1", true),
            present("stopped", "1", false),
            present("orphan", "1", true),
            present("by-compose", "", true),
        ];
        let remove = |name: &str| Change::Remove(format!("id-{name}"));
        let expected = vec![
            remove("changed"),
            remove("orphan"),
            remove("by-compose"),
            Change::Create(1),
            Change::Start(2),
            Change::Create(3),
        ];
        assert_eq!(plan(&all, &there), expected);
        assert!(plan(&all[..1], &there[..1]).is_empty());
    }

    #[test]
    fn services_start_before_their_clients() {
        let names =
            ["c-controllers2", "c-page", "c-node1", "c-node1-net", "c-controllers1", "c-apiserver1", "c-store1", "c-store2"];
        let all = names.map(|name| wanted(name, "1"));
        let changes = plan(&all, &[present("c-store1", "1", false), present("c-store2", "1", true)]);
        let (order, is_new): (Vec<_>, Vec<_>) = start_order(&changes, &all).into_iter().unzip();
        let order = Vec::from_iter(order.iter().map(|container| container.name.as_str()));
        assert_eq!(order, ["c-store1", "c-apiserver1", "c-node1-net", "c-controllers1", "c-page", "c-node1", "c-controllers2"]);
        assert_eq!(is_new, [false, true, true, true, true, true, true]);
    }

    #[test]
    fn what_compose_made_is_taken_over() {
        let changes = plan(&[wanted("store1", "1")], &[present("store1", "", true)]);
        assert_eq!(changes, [Change::Remove("id-store1".to_owned()), Change::Create(0)]);
    }
}
