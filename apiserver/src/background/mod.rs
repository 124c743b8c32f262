//! The controllers that run inside each API server, without a leader. They are clients of the pipeline.

pub mod crds;
pub mod flow_schemas;
pub mod legacy_tokens;
pub mod policy_types;
pub mod presence;
pub mod refusals;
pub mod repair;
