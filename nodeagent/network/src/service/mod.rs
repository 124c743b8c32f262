//! Services on a node: what kube-proxy does, as one nftables table per IP family that the agent replaces.
//!
//! ```text
//!  services + slices + this node ── plan ──▶ Plan (maps, chains, affinity sets) ── text ──▶ one `nft -f`
//! ```
//!
//! - [`backends`]: endpoint selection by kube-proxy's rules: ready endpoints, else terminating ones that still serve; topology
//!   hints; local endpoints for the policy `Local`.
//! - [`plan`]: rules for cluster IPs, external IPs, load balancer addresses and node ports.
//! - [`text`]: the plan in nft syntax, to replace the table or update it while keeping session affinity.
//! - [`health`]: serves `healthCheckNodePort`.
//! - [`announce`] and [`neighbours`]: which node answers for a load balancer's address, and how.
//! - [`conntrack`]: deletes UDP flows to removed endpoints.
//!
//! A packet's way: `nat prerouting` (from pods and from outside) or `nat output` (from the node itself) looks up
//! destination, protocol and port, and goes to a chain of the Service, which picks an endpoint. Only the first packet of
//! a flow comes here; the kernel treats the others alike. What has no endpoint is refused in the `filter` hooks, because
//! `reject` does not exist in `nat`.
//!
//! The source address stays what it was, except where the answer would not find its way back: from outside the pod
//! network to a cluster IP or through a node port to any node's endpoint (policy `Cluster`), and from a pod to itself.
//!
//! # Limits
//! Node ports do not answer on loopback addresses.

pub mod announce;
pub mod backends;
pub mod conntrack;
pub mod health;
pub mod neighbours;
pub mod plan;
pub mod text;

#[cfg(test)]
pub(super) mod tests;
