//! The cluster as scheduling sees it: parsed once, kept up to date change by change, then only read.

mod budgets;
mod crowd;
mod demands;
mod gangs;
mod images;
mod labels;
mod node;
mod owners;
mod places;
mod pod;
mod promises;
mod resources;
pub mod selector;
mod snapshot;
pub mod storage;

pub use balsa_api::pod::{NodeTerm, node_term, tolerates};

pub use self::crowd::{Crowd, Named};
pub use self::demands::Carried;
pub use self::images::Sizes;
pub use self::labels::Labelled;
pub use self::node::NodeInfo;
pub use self::owners::CONTROLLERS;
pub use self::places::{ByDomain, Counts, NOWHERE, Topology};
pub use self::pod::{
    ClaimUse, DEFAULT, GANG_MIN_AVAILABLE, GANG_NAME, Gang, HostPort, PodInfo, PodTerm, PreferredTerm, Spread,
    spread,
};
pub use self::resources::Resources;
pub use self::selector::Selector;
pub use self::snapshot::{Assigned, Snapshot};
