//! ResourceQuota status: how much of what a namespace holds.
//!
//! Admission charges an object before it is stored, so a recount can miss objects that are charged already. It therefore lowers
//! the usage of a kind only after an object of that kind was deleted or changed, after a change of the quota's spec, and every five
//! minutes. Pods come from the shared cache; any other kind is watched from when the first quota names it.

pub mod execute;
pub mod plan;
mod recounts;
#[cfg(test)]
mod tests;

pub use execute::ResourceQuotas;
