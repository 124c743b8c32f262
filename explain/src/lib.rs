//! What `why` and `story` print.

#![forbid(unsafe_code)]

pub mod name;
pub mod story;
pub mod why;
