//! What `why`, `story`, `diff`, `status` and the page show: pure functions from objects and typed steps to text, JSON and HTML.
//!
//! Nothing here reads a clock, a file or the network; the caller passes the time and fetches what [`facts`] asks for. Decisions use
//! the fields of steps, never their text. `testcases/` holds the golden output.

#![forbid(unsafe_code)]

#[macro_use]
mod fields;
#[macro_use]
mod pattern;

pub mod content;
pub mod diff;
pub mod facts;
pub mod gateway;
pub mod health;
pub mod log;
pub mod lookup;
pub mod name;
pub mod object;
pub mod stage;
pub mod status;
pub mod story;
pub mod time;
pub mod timeline;
mod upstream;
pub mod why;
pub mod words;

#[cfg(test)]
mod golden_tests;
