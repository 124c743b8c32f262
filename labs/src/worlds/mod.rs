//! One simulated world per lab: its state, its possible moves and its rules. All are pure.

pub mod controller;
pub mod detective;
pub mod election;
pub mod lock;
pub mod log;
pub mod reads;
pub mod scheduler;
pub mod watch;

/// The names of replicas and nodes, by index.
const NODES: [&str; 5] = ["n1", "n2", "n3", "n4", "n5"];

/// The items with commas between them, or `empty`.
fn listed(items: impl IntoIterator<Item = impl ToString>, empty: &str) -> String {
    let items: Vec<String> = items.into_iter().map(|item| item.to_string()).collect();
    if items.is_empty() { empty.to_owned() } else { items.join(", ") }
}
