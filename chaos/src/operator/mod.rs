//! `balsa chaos operator` (docs/guides/CHAOS-OPERATOR.md).
//!
//! Clean runs show the operator's writes and its end state (`oracle/`). Then each write gets each fault in a run of its own
//! (`plan.rs`, `search.rs`). During a run (`run.rs`) the API servers ask this process about every request of the operator's
//! ServiceAccount (`relay.rs`, `trace.rs`). Each run starts from the same state, on a clone (`runner.rs`, `rollback.rs`).

mod end_state;
mod ignore;
mod names;
mod oracle;
mod plan;
mod progress;
mod record;
mod relay;
mod rollback;
mod run;
mod runner;
mod search;
mod settings;
mod steps;
mod store;
#[cfg(test)]
mod tests;
mod timing;
mod trace;
mod verdict;
mod workload;

pub use search::Search;
pub use settings::{OperatorOptions, Settings};
