//! Values that flags, objects and CEL expressions all contain: durations, times, quantities and address ranges.

#![forbid(unsafe_code)]

pub mod cidr;
pub mod duration;
pub mod quantity;
pub mod time;
