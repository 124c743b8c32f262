//! The rules, each a function of one object. A file has a table of its rules, and `testcases/rules/` has a file for each rule.

mod autoscaler;
mod batch;
mod calls;
pub mod configuration;
pub mod deletion;
mod errors;
mod exit;
pub mod generic;
mod host_path;
mod ingress;
mod node;
mod output;
mod permission;
mod pod;
mod policy;
mod probe;
pub mod requests;
mod responses;
pub mod route;
mod running;
mod scheduling;
mod service;
mod specification;
mod start;
mod surroundings;
mod volume;
mod volume_data;
mod workload;

use super::engine::Rule;

/// In the order in which they run.
pub const RULES: &[&[Rule]] = &[
    &[generic::UNDECODABLE],
    deletion::RULES,
    scheduling::RULES,
    volume_data::RULES,
    pod::RULES,
    start::RULES,
    exit::RULES,
    output::RULES,
    probe::RULES,
    running::RULES,
    &[host_path::ON_MACHINE, calls::DOWNSTREAM, calls::STRAY],
    batch::RULES,
    workload::RULES,
    service::RULES,
    ingress::RULES,
    policy::RULES,
    volume::RULES,
    autoscaler::RULES,
    node::RULES,
    &[route::PARENT, route::UNSUPPORTED],
    generic::RULES,
    route::RULES,
    &[responses::REROUTED],
    requests::RULES,
];

const POD: &[&str] = &["Pod"];
