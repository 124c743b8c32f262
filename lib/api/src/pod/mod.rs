//! Rules about pods that several components must agree on, as pure functions over Kubernetes' types.
//!
//! Each is defined here and nowhere else. They expect pods as the API stores them, with defaults filled in; defaults and
//! validation are in [`crate::kinds::pod`].

mod affinity;
pub mod expand;
mod labels;
mod mirror;
mod percent;
mod qos;
mod resources;
mod status;
mod taints;
#[cfg(test)]
mod tests;

pub use self::affinity::{NodeTerm, matches_node_affinity, node_term};
pub use self::labels::{budget_selects, selector_matches, selector_requirements, selector_text};
pub use self::mirror::is_mirror;
pub use self::percent::{Round, parse_percent, scaled_count};
pub use self::qos::{Qos, qos_class};
pub use self::resources::{
    Amount, Amounts, ResourceList, effective_amount, effective_limits, effective_requests, is_pod_level_resource, is_sidecar,
    is_sidecar_policy, running_containers,
};
pub use self::status::{condition, is_terminal, is_terminal_phase};
pub use self::taints::{parse_taint, tolerates, untolerated};
pub use crate::conditions::{is_ready, is_ready as is_node_ready};
pub use crate::owners::{controller_of, is_controlled_by};
