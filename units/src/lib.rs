//! Values that flags, objects and CEL expressions all contain: durations, quantities and address ranges.

#![forbid(unsafe_code)]

pub mod cidr;
pub mod duration;
pub mod quantity;
