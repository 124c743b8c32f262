//! The client of the Kubernetes REST API for Balsa's tools. The control plane and the nodes use gRPC, with `balsa-client`.
//!
//! - A [`Server`] is one API server behind one HTTP/2 connection. It sends each request at most once, as health checks, benchmarks
//!   and recorded histories require.
//! - A [`Client`] has the typed calls. It repeats what is safe to repeat, and fails over between its servers.
//! - [`drain`] cordons nodes and evicts their pods.

#![forbid(unsafe_code)]

mod client;
pub mod drain;
mod message;
mod server;
#[cfg(test)]
mod tests;
mod watch;

pub use client::Client;
pub use http::Method;
pub use message::{Answer, Error, Request, Result, Tolerate, path};
pub use server::{Credential, Server, shown_certificates};
pub use watch::{Event, Watch};
