//! Eviction: what the agent does when its node runs low on memory, disk or process identifiers.
//!
//! Amounts are looked at every ten seconds (the memory of a node with a limit of its own every second, because it can
//! run full in that time). When less is available than a [`threshold`] asks for, the node says so in its conditions,
//! from which the node life-cycle controller makes taints; pods that are refused while it lasts are [`plan::refusal`]'s.
//! What can be won back without hurting anybody (dead containers, unused images, [`crate::reclaim`]) goes first; then,
//! one per round, the pod that the [`rank`]ing puts first. It ends as Failed with reason Evicted; its controller makes
//! another one, elsewhere.
//!
//! [`plan`] and what it uses decide; [`crate::upkeep::senses`] looks; [`crate::upkeep::evictor`] is the loop around both.
//!
//! # Limits
//! CPU pressure (`cpu.available`, from the kernel's pressure stall information) is ours and off unless a threshold
//! names it. Local storage is measured every ten seconds, not enforced by the kernel: a pod may overshoot its limit.

pub mod limits;
pub mod message;
pub mod plan;
pub mod rank;
pub mod signal;
pub mod threshold;
pub mod usage;

#[cfg(test)]
mod scripts;
