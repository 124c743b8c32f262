//! The routing tables that the controllers write, and the proxy and the door read. Pure.
//!
//! | what | where |
//! |---|---|
//! | hosts, paths, backends, certificates | `table.rs`, `certificate.rs` |
//! | which route a request takes | `route.rs` |
//! | the same for Gateways | `gateway/` |
//! | which of several proxies gets a request from localhost | `sites.rs` |

#![forbid(unsafe_code)]

pub mod certificate;
pub mod gateway;
pub mod route;
pub mod sites;
pub mod table;
