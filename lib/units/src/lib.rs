//! Values that flags, objects and CEL expressions all contain: names, durations, times, quantities and address ranges.

#![forbid(unsafe_code)]

pub mod cidr;
pub mod duration;
pub mod quantity;
pub mod text;
pub mod time;
