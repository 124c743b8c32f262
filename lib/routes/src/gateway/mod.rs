//! The listeners, matches and filters of Gateways.

pub mod filters;
pub mod matching;
pub mod table;
